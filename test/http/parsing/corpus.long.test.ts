import { segmentations } from '../rig/segmentations.ts';
import { describeCorpus, useOracle } from './corpus-suite.ts';

useOracle();
// corpus.test.ts writes each input whole.
describeCorpus(segmentations.slice(1));
