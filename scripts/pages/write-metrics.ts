// Writes the manual's table of metrics; test/repository/metrics-page.test.ts compares.
import { readFileSync, writeFileSync } from 'node:fs';
import { findMetricsPage, formatMetricsTable, metricsTablePattern } from '../../test/support/metrics-table.ts';

const page = findMetricsPage();
writeFileSync(page, readFileSync(page, 'utf8').replace(metricsTablePattern, formatMetricsTable));
