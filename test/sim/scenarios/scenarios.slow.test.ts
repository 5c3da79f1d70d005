import t from 'tap';
import { testScenarios } from '../../fixtures/sim/scenario-suite.js';

t.test('every scenario in test/scenarios ends as expected, whatever the order of events', (t) => testScenarios(t, 0));
