import { after, before } from 'node:test';
import { launchBrowser, watchedTab } from './browser.js';
import { Cluster } from './cluster.js';

/** Gives the tests of a file one cluster and one browser. `options` returns the options of the cluster. */
export function useCluster(options = () => ({})) {
  const suite = {
    cluster: undefined,
    browser: undefined,
    /** Opens a page of the console in a new tab. */
    async open(test, path, tabOptions) {
      const page = await watchedTab(test, suite.browser, suite.cluster, tabOptions);
      await page.goto(`/console${path}`);
      return page;
    },
  };
  before(async () => {
    suite.browser = await launchBrowser();
    suite.cluster = await Cluster.start(await options());
  });
  after(() => Promise.all([suite.browser?.close(), suite.cluster?.stop()]));
  return suite;
}
