import t from 'tap';
import { testScenarios } from '../../fixtures/sim/scenario-suite.js';

t.test('the other half of the scenarios', (t) => testScenarios(t, 1));
