// Sessions that end, drafts, and users with few permissions. Each test has its own user and browser context.

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { ORIGIN, isSound, nothingWentWrong, picture, start, stop, visit } = require('./browser.js');
const { cetcd, editedText, inspect } = require('./newcomer.js');

const ID = process.env.CETCD_TEST_INSTANCE;
const PHONE = { viewport: { width: 390, height: 664 } };

const api = (action, request) => JSON.parse(cetcd('api', 'call', action, '--json', JSON.stringify(request)));
const button = (page, name) => page.getByRole('button', { name, exact: true });
const field = (page) => page.getByRole('dialog').getByLabel('Value', { exact: true });
const stored = (key) => JSON.parse(cetcd('kv', 'export', ID, key))[0].Value;

before(start);
after(async () => {
  await stop();
  nothingWentWrong();
});

function createUser(name, policy = 'AdministratorAccess') {
  const user = api('AddUser', { Name: name, UseApi: 1 });
  const { PolicyId } = api('ListPolicies', { Rp: 200 }).List.find(({ PolicyName }) => PolicyName === policy);
  api('AttachUserPolicy', { PolicyId, AttachUin: user.Uin });
  return user;
}

async function signInAs(page, user) {
  await page.getByLabel('SecretId').fill(user.SecretId);
  await page.getByLabel('SecretKey').fill(user.SecretKey);
  await page.keyboard.press('Enter');
  await button(page, 'Sign out').waitFor();
}

async function open(context, user, path, options) {
  const page = await visit(options);
  context.after(() => page.context().close());
  await page.goto(ORIGIN + path);
  await signInAs(page, user);
  return page;
}

async function openEditor(context, user, key, value) {
  cetcd('kv', 'put', ID, key, value);
  const page = await open(context, user, `/instances/${ID}/keys`);
  await page.locator(`[data-key="${key}"]`).click();
  await button(page, 'Edit').click();
  return page;
}

/** Disables the user's key until the page has noticed. */
async function endSession(page, user) {
  const key = { TargetUin: user.Uin, AccessKeyId: user.SecretId };
  api('UpdateAccessKey', { ...key, Status: 'Inactive' });
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange', { bubbles: true })));
  await page.getByRole('heading', { name: 'Sign in to cetcd' }).waitFor();
  api('UpdateAccessKey', { ...key, Status: 'Active' });
}

test('signing in again returns to the same page with the draft', async (context) => {
  const user = createUser('returns');
  const page = await openEditor(context, user, 'colour', 'red');
  const { pathname, search } = new URL(page.url());
  await field(page).fill('green');

  await endSession(page, user);
  assert.equal(new URL(page.url()).searchParams.get('next'), pathname + search);
  await page.reload();
  await page.getByText('Your unsaved changes are kept').waitFor();
  await inspect(page, 'session-ended');
  await signInAs(page, user);

  assert.equal(await editedText(page), 'green');
  assert.equal(page.url(), ORIGIN + pathname + search);
  await page.locator('header').getByText('returns').waitFor();
  await button(page, 'Save').click();
  await page.getByRole('tabpanel').getByText('green').waitFor();
  assert.equal(stored('colour'), 'green');
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /green/);
});

test('signing out ends the session of a link on the server', async (context) => {
  const page = await visit();
  context.after(() => page.context().close());
  await page.goto(cetcd('console'));
  await button(page, 'Sign out').waitFor();
  const copy = await page.evaluate(() => sessionStorage.getItem('cetcd.session'));

  await button(page, 'Sign out').click();
  await page.getByRole('heading', { name: 'Sign in to cetcd' }).waitFor();
  assert.equal(await page.getByText(/did not confirm|has expired/).count(), 0);

  await page.evaluate((session) => sessionStorage.setItem('cetcd.session', session), copy);
  await page.goto(`${ORIGIN}/instances`);
  await page.getByText('Your sign-in has expired').waitFor();
});

test('a draft overwrites no newer value, and no other user sees it', async (context) => {
  const user = createUser('slow');
  const page = await openEditor(context, user, 'size', 'small');
  await field(page).fill('medium');
  await endSession(page, user);
  cetcd('kv', 'put', ID, 'size', 'large');
  await signInAs(page, user);
  await button(page, 'Save').click();
  await page.getByText('modified after you read it').waitFor();

  await endSession(page, user);
  await signInAs(page, createUser('other'));
  await page.getByRole('tabpanel').getByText('large').waitFor();
  assert.equal(await page.getByRole('dialog').count(), 0);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /medium/);
});

test('one sign-in brings back the forms of two tabs', async (context) => {
  const user = createUser('tabs');
  const first = await open(context, user, `/instances/${ID}/configuration`);
  await first.getByRole('group', { name: /^Name/ }).getByRole('button').click();
  await first.getByRole('dialog').getByRole('textbox', { name: 'Description' }).fill('half a sentence');
  const second = await first.context().newPage();
  await second.goto(`${ORIGIN}/users`);
  await second.getByRole('tab', { name: 'Policies' }).click();
  await button(second, 'Create policy').click();
  await second.locator('dialog textarea').fill('{"version":');

  await endSession(second, user);
  await signInAs(second, user);
  assert.equal(await second.locator('dialog textarea').inputValue(), '{"version":');
  assert.equal(await first.getByRole('dialog').getByRole('textbox', { name: 'Description' }).inputValue(), 'half a sentence');
});

test('the editor asks before it discards a draft', async (context) => {
  const page = await openEditor(context, createUser('careful'), 'note', 'old');
  await field(page).fill('new');
  const ways = [() => button(page, 'Cancel').click(), () => page.keyboard.press('Escape'), () => page.mouse.click(2, 2)];
  for (const leave of ways) {
    await leave();
    assert.equal(await page.locator('dialog[open]').count(), 2);
    await page.keyboard.press('Escape');
    assert.equal(await page.locator('dialog[open]').count(), 1);
    assert.equal(await editedText(page), 'new');
  }

  await button(page, 'Cancel').click();
  await inspect(page, 'discard');
  await button(page, 'Discard').click();
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByRole('link', { name: 'Keys' }).click();
  await button(page, 'Edit').click();
  assert.equal(await editedText(page), 'old');

  await field(page).fill('newer');
  await page.evaluate(() => history.back());
  await button(page, 'Keep editing').click();
  await page.waitForURL(/\/keys/);
  assert.equal(await editedText(page), 'newer');
});

test('the editor asks before it saves JSON that became invalid', async (context) => {
  const page = await openEditor(context, createUser('typist'), 'json', '{"port": 80}');
  await field(page).fill('{"port": 443,}');
  await button(page, 'Save').click();
  assert.equal(await button(page, 'Save anyway').count(), 1);
  await inspect(page, 'invalid-json');
  assert.equal(stored('json'), '{"port": 80}');

  await button(page, 'Save anyway').click();
  await page.getByRole('tabpanel').getByText('443').waitFor();
  assert.equal(stored('json'), '{"port": 443,}');
});

test('a read-only user has no enabled button that changes anything', async (context) => {
  const user = createUser('reader', 'QcloudCetcdReadOnlyAccess');
  const page = await open(context, user, '/instances');
  const views = [
    [`/${ID}/configuration`, 'Delete instance'],
    [`/${ID}/connect`, 'Give an application access'],
    [`/${ID}/backups`, 'Take snapshot'],
    [`/${ID}/access`, 'New user'],
    ['', 'Create instance'],
  ];
  for (const [path, name] of views) {
    await page.goto(`${ORIGIN}/instances${path}`);
    await button(page, name).waitFor();
    const enabled = await page.locator('main .t-button:enabled').allInnerTexts();
    const changing = enabled.filter((text) => !['Copy', 'Connect', 'Try again'].includes(text));
    assert.deepEqual(changing, [], path);
    assert.match(await button(page, name).getAttribute('title'), /permission/);
    await picture(page, `read-only-${path.split('/').at(-1)}`, { fullPage: true });
  }

  await page.goto(`${ORIGIN}/instances/${ID}/keys`);
  await page.getByText('You cannot browse these keys').waitFor();
});

test('an operator may resize an instance but not delete it', async (context) => {
  const user = createUser('operator', 'QcloudCetcdOperatorAccess');
  const page = await open(context, user, `/instances/${ID}/configuration`);
  assert.ok(await button(page, 'Delete instance').isDisabled());
  assert.ok(await button(page, 'Resize').isEnabled());
});

test('on a phone, the value of a tapped key is in view', async (context) => {
  cetcd('kv', 'put', ID, 'a-phone', 'in view');
  const page = await open(context, createUser('a-user-with-a-long-name-on-a-phone'), `/instances/${ID}/keys`, PHONE);
  await page.locator('[data-key="a-phone"]').click();
  const { y, height } = await page.getByRole('tabpanel').getByText('in view').boundingBox();
  assert.ok(y >= 0 && y + height <= PHONE.viewport.height, `the value is at ${y}`);
  await isSound(page, 'a value on a phone');
  await picture(page, 'phone-value');
});

test('idle pages add nothing to the audit log', async (context) => {
  const page = await open(context, createUser('idle'), '/instances');
  const recorded = () => api('DescribeEtcdAuditLog', { User: 'idle', Limit: 100 }).Records.length;
  const isPoll = (response) => response.request().headers()['x-tc-action'] === 'DescribeEtcdHealthSummary';
  for (const [view, loaded] of [
    ['keys', page.getByText('No active leases.')],
    ['logs', page.getByRole('region', { name: 'Logs' })],
  ]) {
    await page.goto(`${ORIGIN}/instances/${ID}/${view}`);
    await loaded.waitFor();
    await page.waitForResponse(isPoll);
    const count = recorded();
    // The health is polled every two seconds.
    for (let polls = 0; polls < 4; polls++) await page.waitForResponse(isPoll);
    assert.equal(recorded(), count, view);
  }
});

test('the Users page shows local time', async (context) => {
  const page = await open(context, createUser('local'), '/users', { timezoneId: 'Asia/Kolkata' });
  const { CreateTime } = api('ListUsers', {}).Data.find(({ Name }) => Name === 'local');
  const local = new Date(`${CreateTime}Z`).toLocaleString('sv-SE', { timeZone: 'Asia/Kolkata' });
  await page.locator('[data-name=local]').getByText(`${local} +05:30`, { exact: true }).waitFor();
});
