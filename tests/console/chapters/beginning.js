// The first visit, and a cluster made with the form.
'use strict';

const assert = require('node:assert/strict');
const { ORIGIN, isSound, picture, visit } = require('../browser.js');
const { NAME, PROMETHEUS, chapter, dialog, running, setting, story, tab, until } = require('../story.js');

/** What a first visit may load, in compressed bytes. */
const BUDGET = 350 * 1024;

chapter('a first visit loads little, shows a form at once, and is refused with a wrong key', async ({ page }) => {
  const session = await page.context().newCDPSession(page);
  await session.send('Network.enable');
  let bytes = 0;
  session.on('Network.loadingFinished', (event) => { bytes += event.encodedDataLength; });
  const began = Date.now();
  await page.goto(`${ORIGIN}/instances/etcd-abcd1234?x=1`);
  await page.getByLabel('SecretId').fill(process.env.TENCENTCLOUD_SECRET_ID);
  console.log(`first visit: ${Math.round(bytes / 1024)} KiB, usable after ${Date.now() - began} ms`);
  assert.ok(bytes > 50_000 && bytes <= BUDGET, `${bytes} bytes`);
  assert.ok(new URL(page.url()).pathname === '/sign-in', page.url());
  await page.getByLabel('SecretKey').fill('not the key');
  await page.getByRole('button', { name: 'Sign in' }).click();
  await page.getByText('AuthFailure.SignatureFailure').waitFor();
  await isSound(page, 'sign-in with an error');
  await picture(page, 'sign-in');
});

chapter('signing in leads to where one wanted to go, and says so where nothing is', async ({ page }) => {
  await page.getByLabel('SecretKey').fill(process.env.TENCENTCLOUD_SECRET_KEY);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'Instance etcd-abcd1234 not found' }).waitFor();
  await page.getByRole('link', { name: 'Back to instances' }).click();
  await page.getByRole('heading', { name: 'No instances yet' }).waitFor();
  await isSound(page, 'the empty list');
});

chapter('the form makes a cluster and shows its five steps', async ({ page }) => {
  await page.getByRole('link', { name: 'Create instance' }).first().click();
  await page.getByLabel('Name').waitFor();
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  await page.getByText('This field is required').waitFor();
  await page.getByLabel('Name').fill('x'.repeat(61));
  await page.getByText('Enter at most 60 characters').waitFor();
  await isSound(page, 'the form with a mistake');
  await page.getByLabel('Name').fill(NAME);
  await picture(page, 'create');
  await page.getByText('Advanced', { exact: true }).click();
  await page.getByLabel('Version').selectOption(process.env.CETCD_TEST_ETCD_VERSION);
  for (const subnet of ['subnet-abcd1234', 'subnet-abcd2345', 'subnet-abcd3456']) {
    assert.ok(await page.getByLabel(subnet, { exact: false }).last().isChecked(), subnet);
  }
  await page.getByLabel('History to keep', { exact: true }).fill('1 hour');
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  await page.getByText('a duration in h, m and s').waitFor();
  await page.getByLabel('History to keep', { exact: true }).fill('1h');
  await page.getByLabel('Prometheus', { exact: true }).selectOption('new');
  await page.getByLabel('Metrics retention (days)').fill('3651');
  await page.getByText('Enter a whole number from 1 to 3650').waitFor();
  // A mistake in the closed section opens it.
  await page.getByText('Advanced', { exact: true }).click();
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  await page.getByText('This field is required').waitFor(); // the password
  await isSound(page, 'the form with a new Prometheus');
  await page.getByLabel('Metrics retention (days)').fill('3');
  await page.getByLabel('Grafana password').fill('correct horse');
  await page.getByText('This server runs no Grafana').waitFor();
  await page.getByText('Show this request as code').click();
  await page.getByText('"DataRetention": 3').waitFor();
  assert.ok(!(await page.locator('main').innerText()).includes('correct horse'), 'the password is shown');
  await isSound(page, 'the request as code');
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  if (!PROMETHEUS) {
    // The server has no binary to run: the page says what the API says of it, and goes on without.
    await page.getByRole('alert').getByText('the server has no Prometheus binary').waitFor();
    await page.getByRole('alert').getByText('UnsupportedOperation').waitFor();
    await page.getByLabel('Prometheus', { exact: true }).selectOption('none');
    await page.getByRole('button', { name: 'Create', exact: true }).click();
  }
  await page.waitForURL(/\/instances\/etcd-[a-z0-9]{8}$/);
  story.id = page.url().split('/').pop();
  for (const step of ['prepare_env', 'install_suit', 'create_etcd', 'install_monitor', 'create_backup_policy']) {
    await page.locator(`[data-step=${step}][data-state=success]`).waitFor();
  }
  await page.getByRole('heading', { name: NAME }).waitFor();
  await page.locator('main .heading [data-status=running]').waitFor();
  await until('three members run', async () => (await running().count()) === 3);
  assert.equal(await page.locator('.zone').count(), 0, 'zones mean nothing on one host');
  await page.locator('[data-healthy=true]').waitFor();
  await page.locator('[data-role=Leader]').waitFor();
  await until('two members follow', async () => (await page.locator('[data-role=Voter]').count()) === 2);
  await page.locator('[data-role=Leader]').getByText('in sync').waitFor();
  await isSound(page, 'the overview');
  await picture(page, 'created');
});

const absent = PROMETHEUS ? undefined : 'the server under test has no prometheus binary';

chapter('the Prometheus that was made with it reads all of its members', async ({ page }) => {
  await tab('Configuration').click();
  await setting('Prometheus').getByText('Prometheus is scraping 3 of 3 members.').waitFor();
  await setting('Prometheus').getByRole('button', { name: 'Edit' }).click();
  assert.match(await dialog().getByLabel('Monitored by').inputValue(), /^prom-[a-z0-9]{8}$/);
  assert.ok(await dialog().getByRole('button', { name: 'Apply' }).isDisabled(), 'nothing else was chosen');
  await isSound(page, 'the configuration of an instance that is watched');
  await page.keyboard.press('Escape');
}, absent);

chapter('the form offers it to the next instance', async ({ page, id }) => {
  const made = await setting('Prometheus').locator('[data-value]').innerText();
  await page.goto(`${ORIGIN}/instances/new`);
  await page.getByLabel('Name').fill('another');
  await page.getByText('Advanced', { exact: true }).click();
  await page.getByLabel('Prometheus', { exact: true }).selectOption(made);
  await page.getByText('Show this request as code').click();
  await page.getByRole('tabpanel').getByText(made).waitFor();
  await page.goto(`${ORIGIN}/instances/${id}`);
}, absent);
