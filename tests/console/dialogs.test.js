// Escape, a click outside and Cancel in every dialog, before and during its request.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { api } = require('./archived.js');
const { ORIGIN, isSound, nothingWentWrong, signIn } = require('./browser.js');
const { DIALOGS, countDialogs, stepOf } = require('./dialog-list.js');
const { Interceptor, envelope } = require('./interceptor.js');
const { cetcd, inspect } = require('./newcomer.js');
const { NAME, story, until } = require('./story.js');
const { text } = require('./texts.js');

const REFUSAL = 'Refused by the test.';
const LIMIT = { timeout: 120_000 };

const interceptor = new Interceptor();
let attached;

const dialogs = () => story.page.locator('dialog[open]');
const dismiss = () => dialogs().getByTestId('dismiss');
const submit = () => dialogs().locator('.dialog-footer button').last().click();
const closed = () => dialogs().waitFor({ state: 'detached' });
const pressEscape = () => story.page.keyboard.press('Escape');
const clickOutside = () => story.page.mouse.click(2, 2);
const WAYS = [pressEscape, clickOutside, () => dismiss().click()];

async function go(at, replies) {
  interceptor.reset(replies);
  await story.page.goto(ORIGIN + at.replace('HOSTED', `/instances/${story.id}`).replace('ATTACHED', `/instances/${attached}`));
}

async function assertAsks(question) {
  const asked = story.page.getByRole('dialog', { name: text(question) });
  for (const leave of WAYS) {
    await leave();
    await asked.waitFor();
    await pressEscape();
    await asked.waitFor({ state: 'detached' });
    assert.equal(await dialogs().count(), 1);
  }
}

async function discard() {
  await dismiss().click();
  await story.page.getByTestId('discard').click();
  await until('the dialog closes', async () => (await dialogs().count()) === 0);
}

async function confirmName() {
  const label = dialogs().locator('label', { hasText: /^Type .+ to confirm$/ });
  if ((await label.count()) === 0) return;
  const [, name] = /^Type (.+) to confirm$/.exec(await label.innerText());
  await dialogs().locator('[data-confirmation]').fill(name);
}

/** Submits the dialog, tries to leave it, and returns the route of the request, which is still held. */
async function assertStaysDuringRequest(isStoppable) {
  const held = interceptor.nextChange();
  await submit();
  const route = await held;

  // A browser gives in to a repeated Escape.
  for (const leave of [pressEscape, pressEscape, pressEscape, clickOutside]) await leave();
  await dialogs()
    .getByText(text(isStoppable ? 'dialog.working' : 'dialog.busy'))
    .waitFor();
  assert.equal(await dialogs().count(), 1);
  if (isStoppable) assert.ok(await dialogs().getByTestId('stop').isEnabled());
  else assert.ok(await dismiss().isDisabled());
  return route;
}

async function check({ at, open, fill = [], replies, kind, title }, name) {
  const { page } = story;
  const steps = open.map(stepOf);
  const reopen = async () => {
    await steps.at(-1)(page);
    await dismiss().waitFor();
  };
  await go(at, replies);
  for (const step of steps.slice(0, -1)) await step(page);

  if (kind === 'secret') {
    await reopen();
    await page.getByRole('dialog', { name: text(title) }).waitFor();
    await inspect(page, name);
    await assertAsks('secret.title');
    return discard();
  }

  for (const leave of WAYS) {
    await reopen();
    await leave();
    await closed();
  }
  await reopen();
  if (kind === 'passive') return inspect(page, name);

  for (const step of fill) await step(page);
  await confirmName();
  const hasInput = fill.some((step) => step.types);
  if (hasInput) await assertAsks('discard.title');

  const route = await assertStaysDuringRequest(kind === 'stoppable');
  await route.fulfill(envelope({ Error: { Code: 'OperationDenied', Message: REFUSAL } }));
  await page.getByText(REFUSAL).waitFor();
  await inspect(page, name);
  if (hasInput && kind !== 'stoppable') await discard();
}

test('the list has every dialog of the sources', () => {
  const { inSources, listed } = countDialogs();
  assert.deepEqual(listed, inSources, 'add the dialog to dialog-list.js');
});

test('there is something for every dialog to act on', async () => {
  const id = cetcd('create', NAME, '--size', '1', '--archive', '--version', process.env.CETCD_TEST_ETCD_VERSION);
  story.id = id;
  await until('the archive has started', () => api('DescribeEtcdArchive', { InstanceId: id }).State === 'archiving');
  for (const key of ['/app/key', '/old/1', '/old/2']) cetcd('kv', 'put', NAME, key, 'value');
  cetcd('kv', 'put', NAME, '/leased', 'value', '--ttl', '2h');
  api('DeleteEtcdKey', {
    InstanceId: id,
    Key: btoa('/old/'),
    AsPrefix: true,
    ModRevision: api('DescribeEtcdKeys', { InstanceId: id }).Revision,
  });
  cetcd('snapshot', 'create', NAME, 'first');
  api('IssueEtcdCertificate', { InstanceId: id, CommonName: 'app', Days: 30 });
  attached = api('AttachEtcdCluster', { Name: 'theirs', Endpoints: [process.env.CETCD_TEST_SOURCE_URL] }).InstanceId;

  const { Uin } = api('AddUser', { Name: 'alice', UseApi: 1 });
  const { PolicyId } = api('ListPolicies', { Rp: 200 }).List.find(({ PolicyName }) => PolicyName === 'QcloudCetcdReadOnlyAccess');
  api('AttachUserPolicy', { PolicyId, AttachUin: Uin });
  await until('history has the deletion', () => cetcd('history', NAME).includes('deleted 2 keys'));

  await interceptor.start(story.page);
  await signIn(story.page, '/instances');
  await story.page.getByRole('link', { name: NAME, exact: true }).waitFor();
  story.page.setDefaultTimeout(30_000);
});

for (const [file, entries] of Object.entries(DIALOGS)) {
  for (const [name, entry] of Object.entries(entries)) {
    test(`${file}: ${name}`, LIMIT, () => check(entry, `dialog-${file}-${name}`.replaceAll(/(\.tsx)?\W/g, '-')));
  }
}

test('the Back button does not leave a dialog during its request', LIMIT, async () => {
  const { page } = story;
  await go('HOSTED');
  await page.getByRole('link', { name: 'Configuration', exact: true }).click();
  await stepOf('danger.delete')(page);
  await confirmName();
  const held = interceptor.nextChange();
  await submit();
  const route = await held;

  await page.evaluate(() => history.back());
  await dialogs().getByText(text('dialog.busy')).waitFor();
  await page.waitForURL(/\/configuration$/);
  await inspect(page, 'dialog-busy');
  await route.abort();
  await dialogs().getByText(text('error.unknownOutcome')).waitFor();
});

test('a stopped import counts its keys and offers the rest', LIMIT, async () => {
  const { page } = story;
  // The values are too large for one request.
  const keys = Array.from({ length: 300 }, (_, number) => ({ Key: `/many/${number}`, Value: 'v'.repeat(16_000) }));
  const stored = () => api('DescribeEtcdKeys', { InstanceId: story.id, Prefix: '/many/', Limit: 1 }).Count;
  await go('HOSTED/keys');
  await stepOf('folder.import')(page);
  await dialogs()
    .locator('[type=file]')
    .setInputFiles({ name: 'keys.json', mimeType: 'application/json', buffer: Buffer.from(JSON.stringify(keys)) });

  const route = await assertStaysDuringRequest(true);
  await dialogs().getByTestId('stop').click();
  await route.continue();
  await dialogs().getByText(text('folder.interrupted')).waitFor();
  const count = stored();
  assert.ok(count > 0 && count < keys.length, `${count} keys`);
  await dialogs().getByText(`Wrote ${count} of ${keys.length} keys.`).waitFor();
  await inspect(page, 'import-stopped');

  await stepOf('folder.rest')(page);
  await stepOf('folder.write')(page);
  await dialogs().locator('.notice-success').waitFor();
  assert.equal(stored(), keys.length);
  await pressEscape();
  await closed();
  await isSound(page, 'the keys after an import');
  nothingWentWrong();
});
