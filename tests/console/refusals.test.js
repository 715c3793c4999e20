// The console refuses a name that is taken, and does not take a proxy's reply for a success.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { api } = require('./archived.js');
const { ORIGIN, isSound, nothingWentWrong, signIn } = require('./browser.js');
const { cetcd } = require('./newcomer.js');
const { NAME, dialog, setting, story } = require('./story.js');

const OTHER = 'payments';
const button = (name, scope = story.page) => scope.getByRole('button', { name, exact: true });
const alert = (text) => story.page.getByRole('alert').filter({ hasText: text });
const create = (name) => cetcd('create', name, '--size', '1', '--version', process.env.CETCD_TEST_ETCD_VERSION);
const instances = () => api('DescribeEtcdInstances', {}).Etcds;

/** Runs `steps` while a proxy replies to the action in the server's place. */
async function behindProxy(action, reply, steps) {
  const isAction = (route) => route.request().headers()['x-tc-action'] === action;
  await story.page.route(`${ORIGIN}/`, (route) => (isAction(route) ? route.fulfill(reply) : route.fallback()));
  try {
    await steps();
  } finally {
    await story.page.unroute(`${ORIGIN}/`);
  }
}

async function isRefused(name, id) {
  await alert(`An instance named "${name}" already exists`).getByRole('link', { name: id }).waitFor();
}

async function editNames() {
  await story.page.goto(`${ORIGIN}/instances/${story.id}/configuration`);
  await setting('Name and description').getByRole('button').click();
}

test('an instance with a snapshot is listed', async () => {
  story.id = create(NAME);
  cetcd('snapshot', 'create', NAME, 'first');
  await signIn(story.page, '/instances');
  await story.page.getByRole('link', { name: NAME, exact: true }).waitFor();
});

test('a change that a proxy answers has an unknown outcome', async () => {
  for (const reply of [
    { status: 502, json: { message: 'Bad gateway' } },
    { status: 200, json: {} },
    { status: 200, contentType: 'text/html', body: '<h1>Maintenance</h1>' },
  ]) {
    await editNames();
    await dialog().getByLabel('Description').fill('never sent');
    await behindProxy('ModifyEtcdAttribute', reply, async () => {
      await button('Apply').click();
      await alert('outcome of this change is unknown').getByText(`HTTP ${reply.status}`).waitFor();
    });
    assert.equal(await story.page.getByText('Change applied').count(), 0);
  }
});

test('a list that a proxy answers is not shown as empty', async () => {
  await behindProxy('DescribeEtcdInstances', { status: 502, json: { message: 'Bad gateway' } }, async () => {
    await story.page.goto(`${ORIGIN}/instances`);
    await alert('HTTP 502').waitFor();
    assert.equal(await story.page.getByText(/No instances yet|outcome/).count(), 0);
  });
});

test("a proxy's text is not saved as the snapshot of a release", async () => {
  const { page, id } = story;
  const saved = dialog().getByText('is saved, and I can unpack it');
  await page.goto(`${ORIGIN}/instances/${id}/configuration`);
  await button('Release instance').click();
  const reply = { contentType: 'application/octet-stream', body: 'Maintenance' };
  await page.route('**/release-snapshot', (route) => route.fulfill(reply), { times: 1 });
  await button('Download files').click();
  await alert('HTTP 200').or(saved).waitFor();
  assert.equal(await saved.count(), 0);
  await button('Download files').click();
  await saved.waitFor();
});

test('every form that names an instance refuses a taken name', async () => {
  const { page, id } = story;
  await page.goto(`${ORIGIN}/instances/new`);
  await page.getByLabel('Name').fill(` ${NAME} `);
  await isRefused(NAME, id);
  assert.ok(await button('Create').isDisabled());
  await isSound(page, 'a taken name');

  await page.goto(`${ORIGIN}/instances`);
  await button('Attach existing cluster').click();
  await dialog().getByLabel('Name').fill(NAME);
  await dialog().getByLabel('Client URLs').fill(instances()[0].Endpoint);
  await button('Attach').click();
  await isRefused(NAME, id);

  await page.goto(`${ORIGIN}/instances`);
  await button('Import snapshot').click();
  await dialog().getByLabel('Snapshot file').setInputFiles(__filename);
  await dialog().getByLabel('Name of the new instance').fill(NAME);
  await button('Import').click();
  await isRefused(NAME, id);

  await page.goto(`${ORIGIN}/instances/${id}/backups`);
  await button('Restore', page.locator('[data-snapshot=first]')).click();
  await dialog().getByLabel('Name of the new instance').fill(NAME);
  await page.getByTestId('confirm').click();
  await isRefused(NAME, id);

  // This name is taken only after it was typed.
  await editNames();
  await dialog().getByLabel('Name', { exact: true }).fill(`${OTHER} `);
  const other = create(OTHER);
  await button('Apply').click();
  await isRefused(OTHER, other);
  const names = instances().map(({ Name }) => Name);
  assert.deepEqual(names, [NAME, OTHER]);

  // The API accepts a duplicate, whose description must stay editable.
  api('ModifyEtcdAttribute', { InstanceId: other, Name: NAME });
  await editNames();
  await dialog().getByLabel('Description').fill('one of two');
  await button('Apply').click();
  await setting('Name and description').getByText('Change applied').waitFor();
  assert.equal(instances()[0].Description, 'one of two');
  nothingWentWrong();
});
