// What an operator does: logs, a pause, a second tab.
'use strict';

const assert = require('node:assert/strict');
const { ORIGIN, isSound, picture, signIn, visit } = require('../browser.js');
const { NAME, chapter, dialog, setting, tab, until } = require('../story.js');

chapter('the log of a member is read, in a tab with a title of its own', async ({ page, id }) => {
  await page.goto(`${ORIGIN}/instances/${id}/logs`);
  await page.getByLabel('Member').selectOption(`${id}-etcd-4`);
  await page.getByRole('region', { name: 'Logs' }).getByText('ready to serve client requests').last().waitFor();
  assert.equal(await page.title(), `Logs · ${NAME} · cetcd`);
  assert.match(await page.getByRole('button', { name: 'Sign out' }).evaluate((one) => getComputedStyle(one).fontFamily), /sans-serif/);
  await isSound(page, 'the logs');
  await picture(page, 'logs');
});

chapter('log lines are split into time, level and message, and filtered', async ({ page }) => {
  const log = page.getByRole('region', { name: 'Logs' });
  const filter = page.getByRole('searchbox', { name: 'Filter log lines' });
  await filter.fill('READY to serve');
  await until('only matching lines remain', async () => (await log.getByRole('listitem').allInnerTexts()).every((text) => /ready/i.test(text)));
  assert.match(await log.getByRole('listitem').first().innerText(), /^\d{4}-\d\d-\d\d [\d:.]{12}\s+Info\s+[^{]*ready to serve/);
  await page.getByLabel('Level').selectOption('Errors only');
  await log.getByText('No log lines match the filter').waitFor();
  await filter.fill('');
  assert.equal(await log.locator('[data-level=info]').count(), 0);
});

chapter('a pause is shown with its note until it is ended', async ({ page }) => {
  await tab('Configuration').click();
  const repair = setting('Automatic repair');
  await repair.getByRole('button', { name: 'Pause' }).click();
  await dialog().getByRole('textbox').fill('a new disk');
  await dialog().getByRole('button', { name: 'Pause automatic repair' }).click();
  await repair.getByText('a new disk').waitFor();
  await page.locator('[data-trouble] strong').getByText(/paused/).waitFor();
  await picture(page, 'paused', { fullPage: true });
  await repair.getByRole('button', { name: 'Resume' }).click();
  await dialog().getByRole('button', { name: 'Resume automatic repair' }).click();
  await dialog().waitFor({ state: 'detached' });
  await repair.getByRole('button', { name: 'Pause', exact: true }).waitFor();
});

chapter('alerts are silenced in the Alertmanager, and the silence is ended', async ({ page }) => {
  if (!process.env.CETCD_TEST_ALERTMANAGER) return;
  const states = async () => (await (await fetch(`${process.env.CETCD_TEST_ALERTMANAGER}/api/v2/silences`)).json()).map((one) => one.status.state);
  await tab('Overview').click();
  const silences = page.getByRole('region', { name: 'Silences' });
  await silences.getByRole('button', { name: 'Silence alerts' }).click();
  await dialog().getByRole('textbox').fill('a new switch');
  await isSound(page, 'the dialog of a silence');
  await dialog().getByRole('button', { name: 'Silence alerts' }).click();
  await silences.getByText('a new switch').waitFor();
  assert.deepEqual(await states(), ['active']);
  await picture(page, 'silenced');
  await silences.getByRole('button', { name: 'End silence' }).click();
  await page.getByTestId('confirm').click();
  await silences.getByText('No alerts are silenced.').waitFor();
  assert.deepEqual(await states(), ['expired']);
});

chapter('a second tab is signed in by the first, and signing out ends both', async () => {
  const first = await visit();
  await signIn(first);
  const second = await first.context().newPage();
  await second.goto(`${ORIGIN}/tasks`);
  await second.getByRole('button', { name: 'Sign out' }).click();
  await first.getByRole('heading', { name: 'Sign in to cetcd' }).waitFor();
  await first.context().close();
});

chapter('a page whose server goes away says that clusters go on, and an open page needs no further file', async () => {
  const page = await visit();
  await page.route(/console\/stream/, (route) => route.abort()); // one that is open cannot be ended from here
  await signIn(page, '/instances');
  await page.getByRole('link', { name: NAME }).waitFor();
  const away = page.getByText('Clusters keep serving');
  await page.route(`${ORIGIN}/`, (route) => route.abort());
  await page.locator('.banner').locator(away).waitFor(); // a failed request in the page may show the same text
  await page.unroute(`${ORIGIN}/`);
  await away.first().waitFor({ state: 'hidden' });

  // As after an upgrade of the server.
  await page.route(/assets\//, (route) => route.fulfill({ status: 404 }));
  await page.getByRole('link', { name: 'Tasks' }).dispatchEvent('click');
  await page.getByRole('heading', { name: 'Tasks' }).waitFor();
  await page.context().close();
});
