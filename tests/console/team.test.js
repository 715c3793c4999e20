// A team signs in through Keycloak. test_console_team.py has set up the roles of the access guide.

const assert = require('node:assert/strict');
const { spawn, spawnSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { after } = require('node:test');
const { ORIGIN, isSound, picture, visit } = require('./browser.js');
const { cetcd, editedText, inspect } = require('./newcomer.js');
const { NAME, chapter, dialog, story, tab, until } = require('./story.js');

const { CETCD_BIN, CETCD_TEST_CLOCK, CETCD_TEST_INSTANCE, CETCD_TEST_ISSUER, CETCD_TEST_PASSWORD } = process.env;
const INSTANCE = `${ORIGIN}/instances/${CETCD_TEST_INSTANCE}`;
const ALICE = 'alice@example.com';

const button = (page, name) => page.getByRole('button', { name, exact: true });
const keys = () => JSON.parse(cetcd('kv', 'export', NAME, '/orders/')).map(({ Key }) => Key);
/** Alice's machine has no key pair. */
const laptop = () => ({ env: { HOME: path.join(story.folder, 'alice') }, encoding: 'utf8' });
const asAlice = (...words) => spawnSync(CETCD_BIN, words, laptop());

let alice;
let login;
after(() => login?.kill());

const goToProvider = (page) => page.getByRole('button', { name: /^Sign in with/ }).click();
const chooseRole = (page, role) => page.getByRole('button', { name: new RegExp(`^${role} `) }).click();

async function signInAs(page, name) {
  await goToProvider(page);
  await page.locator('#username').fill(name);
  await page.locator('#password').fill(CETCD_TEST_PASSWORD);
  await page.locator('#kc-login').click();
}

async function deleteAtProvider(name) {
  const body = new URLSearchParams({
    grant_type: 'password',
    client_id: 'admin-cli',
    username: 'admin',
    password: CETCD_TEST_PASSWORD,
  });
  const tokens = new URL('/realms/master/protocol/openid-connect/token', CETCD_TEST_ISSUER);
  const { access_token: token } = await (await fetch(tokens, { method: 'POST', body })).json();

  const headers = { Authorization: `Bearer ${token}` };
  const users = `${CETCD_TEST_ISSUER.replace('/realms/', '/admin/realms/')}/users`;
  const [{ id }] = await (await fetch(`${users}?exact=true&username=${name}`, { headers })).json();
  assert.equal((await fetch(`${users}/${id}`, { method: 'DELETE', headers })).status, 204);
}

/** Moves the server's clock and uptime ahead of the real ones. See support/shifted_clock.py. */
function shiftServerClock(seconds) {
  fs.writeFileSync(CETCD_TEST_CLOCK, new Int32Array([seconds, seconds]), { flag: 'r+' });
}

chapter('a person without a group may only look', async () => {
  for (const key of ['/orders/1', '/orders/2']) cetcd('kv', 'put', NAME, key, '{"paid": false}');
  const page = await visit();
  await page.goto(`${INSTANCE}/configuration`);
  await signInAs(page, 'carol');
  await page.locator('header').getByText('carol@example.com · viewers').waitFor();
  assert.ok(await button(page, 'Delete instance').isDisabled());
  await picture(page, 'team-viewer');
  await page.context().close();
});

chapter('a developer approves the sign-in of her CLI on a phone', async () => {
  let printed = '';
  login = spawn(CETCD_BIN, ['login', ORIGIN, '--browser', '--no-open'], laptop());
  login.stderr.on('data', (text) => {
    printed += text;
  });
  const [, link, code] = await until('the CLI prints a link', () => /(http\S+\/device\?code=(\S+))\s/.exec(printed));

  alice = await visit({ viewport: { width: 390, height: 844 } });
  await alice.goto(link);
  await signInAs(alice, 'alice');
  await alice.getByRole('heading', { name: 'Choose a role' }).waitFor();
  assert.deepEqual((await alice.locator('.role-choice strong').allInnerTexts()).sort(), ['developers', 'viewers']);
  await inspect(alice, 'team-roles');
  await chooseRole(alice, 'viewers');

  // She needs her other role, and Keycloak does not ask for the password again.
  await alice.getByText('viewers in account').waitFor();
  await goToProvider(alice);
  await chooseRole(alice, 'developers');
  await alice.getByText('developers in account').waitFor();
  await alice.getByText(code).waitFor();
  await inspect(alice, 'team-device');
  assert.equal(login.exitCode, null, printed);

  await button(alice, 'Approve').click();
  await alice.getByText('Approved.').waitFor();
  await until('the CLI exits', () => login.exitCode !== null);
  assert.equal(login.exitCode, 0, printed);
});

chapter('she deletes keys, but may not manage users', () => {
  const deleted = asAlice('kv', 'del', NAME, '/orders/', '--prefix', '--yes');
  assert.equal(deleted.status, 0, deleted.stderr);
  assert.deepEqual(keys(), []);
  assert.match(asAlice('access', 'user', 'list').stderr, /not authorized/);
});

chapter('an administrator sees her name and undoes the change', async ({ page }) => {
  await page.goto(`${ORIGIN}/users`);
  await signInAs(page, 'bob');
  await chooseRole(page, 'admins');
  assert.ok(await button(page, 'Create user').isEnabled());

  await until('history has the deletion', () => cetcd('history', NAME).includes('deleted 2 keys'));
  await page.goto(`${INSTANCE}/changes`);
  const deletion = page.getByRole('row').filter({ hasText: 'deleted 2 keys in /orders/' });
  await deletion.getByText(ALICE).waitFor();
  await inspect(page, 'team-changes');
  await button(deletion, 'Undo').click();
  await button(page, 'Put keys back').click();
  await dialog().getByText('Keys put back: 2.').waitFor();
  await button(page, 'Close').click();
  assert.deepEqual(keys(), ['/orders/1', '/orders/2']);
});

chapter("the key's history and the audit log name the people", async ({ page }) => {
  await until('history has the undo', () => cetcd('history', NAME).includes('bob@example.com'));
  await tab('Keys').click();
  await page.locator('[data-key="/orders/1"]').click();
  await page.getByRole('heading', { name: '/orders/1' }).waitFor();
  await button(page, 'Show changes').click();
  await page.getByRole('row', { name: /Deleted.*alice@example.com/ }).waitFor();
  await page.getByRole('row', { name: /Created.*bob@example.com.*Request/ }).waitFor();
  await picture(page, 'team-history', { fullPage: true });

  await page.getByRole('link', { name: 'Audit log' }).click();
  await page.getByLabel('User name or email address').fill(ALICE);
  await page.waitForURL(/user=/);
  const actions = () => page.locator('[data-action]').evaluateAll((rows) => rows.map((row) => row.dataset.action));
  await until('only her deletion is listed', async () => (await actions()).join() === 'DeleteEtcdKey');
  await page.locator('[data-action]').getByText(ALICE).waitFor();
  await inspect(page, 'team-audit');
});

chapter('after her removal she can do nothing', async () => {
  await deleteAtProvider('alice');
  cetcd(...process.env.CETCD_TEST_REMOVAL.split(' ').slice(1), '--yes');
  const again = cetcd('api', 'call', 'SignOutWebIdentity', '--json', JSON.stringify({ Name: ALICE }), '--yes');
  assert.equal(JSON.parse(again).RemainingAccessCount, 0, 'her CLI downloaded no certificate');

  const refused = asAlice('kv', 'del', NAME, '/orders/1', '--yes');
  assert.notEqual(refused.status, 0);
  assert.match(refused.stderr, /session was signed out/);
  assert.deepEqual(keys(), ['/orders/1', '/orders/2']);

  await alice.goto(INSTANCE);
  await signInAs(alice, 'alice');
  await alice.getByText('Invalid username or password').waitFor();
  await alice.context().close();
});

// This comes last, because the server then refuses the time in the CLI's signatures.
chapter('a session expires during an edit, and the draft is saved after signing in', async ({ page }) => {
  await page.goto(`${INSTANCE}/keys`);
  await page.locator('[data-key="/orders/1"]').click();
  await button(page, 'Edit').click();
  await dialog().getByLabel('Value').fill('{"paid": true}');
  const address = page.url();

  shiftServerClock(2 * 3600 + 60);
  await page.getByText('Your unsaved changes are kept').waitFor();
  await isSound(page, 'the sign-in page after an expiry');
  await picture(page, 'team-expired');
  await goToProvider(page);
  await chooseRole(page, 'admins');

  assert.equal(await editedText(page), '{"paid": true}');
  assert.equal(page.url(), address);
  await button(page, 'Save').click();
  await page.getByRole('tabpanel').getByText('"paid": true').waitFor();
});
