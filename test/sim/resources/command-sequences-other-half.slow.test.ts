import t from 'tap';
import { allSteps, testSequences } from '../../fixtures/sim/command-sequences.js';

const half = allSteps.length / 2;
testSequences(t, allSteps.slice(half));
