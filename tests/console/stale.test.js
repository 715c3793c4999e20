// A page shows the present state, or says that it cannot.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { ORIGIN, nothingWentWrong, signIn, visit } = require('./browser.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, memberProcess, story, until } = require('./story.js');
const { text } = require('./texts.js');

const TABS = 8;

const healthy = (page) => page.locator('[data-healthy=true]');
const stale = (page) => page.locator('.banner').getByText('could not be refreshed');
const actionOf = (route) => route.request().headers()['x-tc-action'];
/** Leaves a request without a reply. */
const hang = () => {};

async function open(context, view = '') {
  const page = await visit();
  context.after(() => page.context().close());
  await page.clock.install();
  await signIn(page, `/instances/${story.id}${view}`);
  return page;
}

async function editDescription(page, description) {
  await page
    .getByRole('group', { name: text('names.title') })
    .getByRole('button')
    .click();
  await page.getByRole('dialog').getByLabel('Description').fill(description);
}

test('a healthy instance is shown', async () => {
  story.id = cetcd('create', NAME, '--size', '3', '--version', process.env.CETCD_TEST_ETCD_VERSION);
  await signIn(story.page, `/instances/${story.id}`);
  await healthy(story.page).waitFor();
});

test('a page says so when the server hangs', async (context) => {
  const page = await open(context);
  await healthy(page).waitFor();
  await page.route(`${ORIGIN}/`, hang);
  await stale(page).waitFor();
  await page.getByText(text('error.timeout')).first().waitFor();
  await healthy(page).waitFor({ state: 'detached' });

  await page.unroute(`${ORIGIN}/`);
  await healthy(page).waitFor();
});

test("a page says so while a proxy's error answers", async (context) => {
  const page = await open(context);
  await healthy(page).waitFor();
  await page.route(`${ORIGIN}/`, (route) => route.fulfill({ status: 502, json: { message: 'no upstream' } }));
  await stale(page).waitFor();
  await page.getByText('HTTP 502').first().waitFor();
  await healthy(page).waitFor({ state: 'detached' });
  await inspect(page, 'stale');

  await page.unroute(`${ORIGIN}/`);
  await healthy(page).waitFor();
  // The button may disappear at any moment, because most reads are repeated anyway.
  await page.locator('.banner button').evaluateAll((buttons) => buttons[0]?.click());
  await stale(page).waitFor({ state: 'detached' });
});

test('a page says so when the browser is offline', async (context) => {
  const page = await open(context);
  await healthy(page).waitFor();
  await page.context().setOffline(true);
  await stale(page).waitFor();
  await healthy(page).waitFor({ state: 'detached' });
});

test('a change without a reply times out and keeps its input', async (context) => {
  const page = await open(context, '/configuration');
  await editDescription(page, 'unanswered');
  await page.route(`${ORIGIN}/`, (route) => (actionOf(route) === 'ModifyEtcdAttribute' ? hang() : route.fallback()));
  await Promise.all([
    page.waitForRequest((request) => request.headers()['x-tc-action'] === 'ModifyEtcdAttribute'),
    page.getByRole('button', { name: 'Apply' }).click(),
  ]);
  await page.clock.fastForward('01:01');
  await page.getByRole('dialog').getByText(text('error.unknownOutcome')).waitFor();
  assert.equal(await page.getByRole('dialog').getByLabel('Description').inputValue(), 'unanswered');
  assert.ok(await page.getByTestId('dismiss').isEnabled());
});

test('an accepted change closes its dialog although reads hang', async (context) => {
  const page = await open(context, '/configuration');
  await editDescription(page, 'accepted');
  let isSent = false;
  await page.route(`${ORIGIN}/`, (route) => {
    if (isSent) return hang();
    isSent = actionOf(route) === 'ModifyEtcdAttribute';
    return route.fallback();
  });
  await page.getByRole('button', { name: 'Apply' }).click();
  await page.getByText(text('outcome.accepted')).waitFor();
  assert.equal(await page.getByRole('dialog').count(), 0);
});

test('eight tabs share one stream, and all show an outage', async () => {
  const context = story.page.context();
  const streams = new Set();
  context.on('request', (request) => request.url().endsWith('/console/stream') && streams.add(request));
  for (const event of ['requestfinished', 'requestfailed']) context.on(event, (request) => streams.delete(request));

  const tabs = [story.page];
  while (tabs.length < TABS) {
    const page = await context.newPage();
    await page.goto(story.page.url());
    await healthy(page).waitFor();
    tabs.push(page);
  }
  await until('one stream is open', () => streams.size === 1);

  const frozen = [1, 2].map((number) => memberProcess(`${story.id}-etcd-${number}`).pid);
  try {
    for (const pid of frozen) process.kill(pid, 'SIGSTOP');
    for (const page of tabs) {
      await page.locator('main .heading').getByText('Not serving').waitFor();
      await healthy(page).waitFor({ state: 'detached' });
    }
  } finally {
    for (const pid of frozen) process.kill(pid, 'SIGCONT');
  }
  for (const page of tabs) await healthy(page).waitFor();
  nothingWentWrong();
});
