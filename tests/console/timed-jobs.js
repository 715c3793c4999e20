// Does the everyday jobs in the console for tests/python/benchmarks, which times them and checks their results.
//
// Each line of the input is a step, and gets one line of JSON with a `result` or an `error`:
//   prepare  opens the page on which a job starts
//   run      does the job
//   leave    leaves the console, so that its polling disturbs no other sample

const path = require('node:path');
const readline = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { ORIGIN, signIn, start, stop, visit } = require('./browser.js');

/** Playwright's own waits back off to half a second, which would be part of the time. */
const POLL_MS = 25;
const ACTION_TIMEOUT_MS = 20_000;

let page;
let patienceMs;
let work;

const dialog = () => page.getByRole('dialog');
const button = (name, within = page) => within.getByRole('button', { name, exact: true });
const link = (name) => page.locator('main').getByRole('link', { name, exact: true });
const setting = (name) => page.getByRole('group', { name, exact: true });
const running = () => page.locator('main .heading [data-status=running]');
const open = (id, view, search = {}) => page.goto(`${ORIGIN}/instances/${id}/${view}?${new URLSearchParams(search)}`);

async function until(what, isTrue) {
  const end = Date.now() + patienceMs;
  while (!(await isTrue())) {
    if (Date.now() > end) throw new Error(`not within ${patienceMs} ms: ${what}`);
    await sleep(POLL_MS);
  }
}

const seen = (locator) => until(String(locator), () => locator.first().isVisible());

async function click(locator) {
  await seen(locator);
  await locator.first().click();
}

async function download(name) {
  const [file] = await Promise.all([page.waitForEvent('download'), click(button(name))]);
  return file;
}

async function confirmByName(name) {
  await page.getByLabel(`Type ${name} to confirm`).fill(name);
  await click(page.getByTestId('confirm'));
  await until('the dialog closes', () => dialog().isHidden());
}

/** Each job prepares itself, and returns the function that is timed. Reading a page includes loading it. */
const JOBS = {
  async create({ name, version }) {
    await page.goto(`${ORIGIN}/instances/new`);
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Members').selectOption('3');
    await page.getByText('Advanced').click();
    await page.getByLabel('Version').selectOption(version);
    return async () => {
      await click(button('Create'));
      await seen(running());
    };
  },

  connect({ id, folder }) {
    return async () => {
      await open(id, 'connect');
      for (const name of ['ca.crt', 'client.crt', 'client.key']) {
        const file = await download(`Download ${name}`);
        await file.saveAs(path.join(folder, name));
      }
    };
  },

  get({ id, key, start: text }) {
    return async () => {
      await open(id, 'keys', { key });
      await seen(page.getByRole('tabpanel').filter({ hasText: text }));
      return page.getByRole('tabpanel').textContent();
    };
  },

  ls({ id, prefix, count }) {
    // The console keeps a folder open that an earlier job has opened.
    const entries = page.locator(':is([data-folder], [data-key]):not(.key-list .key-list *)');
    return async () => {
      await open(id, 'keys', { prefix });
      await seen(entries);
      for (let shown = await entries.count(); shown < count; shown = await entries.count()) {
        await click(button('Load more keys'));
        await until('more keys are shown', async () => (await entries.count()) > shown);
      }
      return entries.evaluateAll((all) => all.map(({ dataset }) => dataset.folder ?? dataset.key));
    };
  },

  async export({ id, prefix }) {
    await open(id, 'keys', { prefix });
    await seen(button('Export'));
    return async () => {
      await click(button('Export'));
      await seen(dialog().getByText('Number of keys:'));
      const file = await download('Download');
      return file.path();
    };
  },

  status({ id }) {
    return async () => {
      await page.goto(`${ORIGIN}/instances/${id}`);
      await seen(page.locator('[data-healthy=true]'));
    };
  },

  history({ id, summary }) {
    return async () => {
      await open(id, 'changes');
      await seen(page.getByRole('region', { name: 'Changes', exact: true }).getByRole('button', { name: summary }));
    };
  },

  async put({ id, key, value }) {
    await open(id, 'keys');
    await click(button('New key'));
    await dialog().getByLabel('Key').fill(key);
    await dialog().getByLabel('Value').fill(value);
    return async () => {
      await click(button('Save'));
      await seen(page.getByRole('heading', { name: key }));
    };
  },

  async import({ id, file }) {
    await open(id, 'keys');
    await click(button('Import'));
    await seen(dialog());
    return async () => {
      await dialog().getByLabel('File').setInputFiles(file);
      await seen(dialog().getByText(/\d to create/));
      await click(button('Write keys'));
      await seen(dialog().getByText(/Wrote ([\d,]+) of \1 keys/));
    };
  },

  async undo({ id, prefix }) {
    await open(id, 'changes', { prefix });
    await click(button('Undo changes'));
    await click(dialog().getByText('Only put back deleted keys'));
    return async () => {
      await click(button('Preview'));
      await seen(dialog().getByText('This undo will'));
      await click(button('Put keys back'));
      await seen(dialog().getByText('Keys put back:'));
    };
  },

  async del({ id, prefix }) {
    await open(id, 'keys', { prefix: '/' });
    const folder = page.locator(`[data-folder="${prefix}"]`);
    await seen(folder);
    if ((await folder.getAttribute('aria-expanded')) !== 'true') await folder.click();
    await click(button(`Actions for ${prefix}`));
    return async () => {
      await click(button(`Delete ${prefix}`));
      await seen(dialog().getByText('Number of keys:'));
      await confirmByName(prefix);
    };
  },

  async backup({ id, name }) {
    await open(id, 'backups');
    await click(button('Take snapshot'));
    await dialog().getByLabel('Snapshot').fill(name);
    return async () => {
      await click(button('Take snapshot', dialog()));
      await seen(page.locator(`[data-snapshot="${name}"] [data-status=done]`));
    };
  },

  async restore({ id, snapshot }) {
    await open(id, 'backups');
    await click(button('Restore', page.locator(`[data-snapshot="${snapshot}"]`)));
    await seen(page.getByTestId('confirm'));
    return async () => {
      await click(page.getByTestId('confirm'));
      await seen(page.getByRole('heading', { level: 1, name: '-restored' }));
      await seen(running());
    };
  },

  async resize({ id, name }) {
    await open(id, 'configuration');
    await click(button('Resize'));
    await dialog().getByLabel('Members').selectOption('3');
    return async () => {
      await click(dialog().getByRole('button', { name: 'Resize' }));
      await seen(setting('Cluster size').getByText(`${name} has 3 members (`));
    };
  },

  async upgrade({ id, name, version }) {
    await open(id, 'configuration');
    await click(button('Upgrade'));
    await dialog().getByLabel('Upgrade from').selectOption(version);
    return async () => {
      await click(dialog().getByRole('button', { name: 'Upgrade' }));
      await seen(setting('Version').getByText(`${name} runs etcd`));
    };
  },

  async delete({ id, name }) {
    await open(id, 'configuration');
    await click(button('Delete instance'));
    await seen(dialog().locator('[data-newest]'));
    return async () => {
      await confirmByName(name);
      // The deleted instances have several pages, so this one may not be shown among them.
      await seen(page.locator('.deleted-instances'));
      await until('the instance has left the list', () => link(name).isHidden());
    };
  },
};

const STEPS = {
  async prepare({ job, seconds, ...parameters }) {
    patienceMs = ACTION_TIMEOUT_MS;
    work = await JOBS[job](parameters);
    patienceMs = seconds * 1000;
  },
  run: () => work(),
  async leave() {
    await page.goto('about:blank');
  },
};

async function reply({ step, ...parameters }) {
  try {
    return { result: await STEPS[step](parameters) };
  } catch (error) {
    const shown = await page.locator('body').innerText();
    return { error: `${error.message}\nThe page ends with: ${shown.slice(-800)}` };
  }
}

async function main() {
  await start();
  try {
    page = await visit();
    page.setDefaultTimeout(ACTION_TIMEOUT_MS);
    await signIn(page);
    for await (const line of readline.createInterface({ input: process.stdin })) {
      console.log(JSON.stringify(await reply(JSON.parse(line))));
    }
  } finally {
    await stop();
  }
}

main();
