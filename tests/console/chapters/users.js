// Who may do what: a user is made, gets a policy, is tested, and goes.
'use strict';

const assert = require('node:assert/strict');
const { isSound, picture } = require('../browser.js');
const { chapter, confirmByName, dialog } = require('../story.js');

chapter('a user is made with a key pair, gets a policy by its group, and the tester says what decides', async ({ page, id }) => {
  await page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: 'Users' }).click();
  await page.getByRole('button', { name: 'Create user' }).click();
  await dialog().getByLabel('Name').fill('night');
  await isSound(page, 'the dialog for a new user');
  await dialog().getByRole('button', { name: 'Create user' }).click();
  await page.getByText('It will not be shown again').waitFor();
  await isSound(page, 'a new key pair');
  await dialog().getByRole('button', { name: 'Close' }).click();
  await page.getByRole('button', { name: 'Close anyway' }).click();
  await page.locator('[data-name=night] .disclose').click();
  await page.getByText('No policies').waitFor();
  await isSound(page, 'users');

  await page.getByRole('tab', { name: 'Groups' }).click();
  await page.getByRole('button', { name: 'Create group' }).click();
  await dialog().getByLabel('Name').fill('oncall');
  await dialog().getByRole('button', { name: 'Create group' }).click();
  await page.locator('[data-name=oncall] .disclose').click();
  await page.getByRole('button', { name: 'Add a user' }).click();
  await dialog().getByRole('combobox').selectOption('night');
  await page.getByTestId('confirm').click();
  await page.getByRole('button', { name: 'Remove: night' }).waitFor();
  await page.getByRole('button', { name: 'Attach a policy' }).click();
  await dialog().getByRole('combobox').selectOption('QcloudCetcdOperatorAccess');
  await page.getByTestId('confirm').click();
  await page.getByRole('button', { name: 'Detach: QcloudCetcdOperatorAccess' }).waitFor();
  await isSound(page, 'groups');
  await picture(page, 'users');

  await page.getByRole('tab', { name: 'Test permissions' }).click();
  const said = page.getByRole('status');
  await page.getByLabel('Instance or role').fill(id);
  await page.getByLabel('Action').selectOption('ResizeEtcdInstance');
  await page.getByRole('button', { name: 'Test', exact: true }).click();
  assert.match(await said.innerText(), /^Allowed: .*QcloudCetcdOperatorAccess/);
  await page.getByLabel('Action').selectOption('DeleteEtcdInstance');
  await page.getByRole('button', { name: 'Test', exact: true }).click();
  await said.filter({ hasText: 'Denied: no policy allows it' }).waitFor();
  await isSound(page, 'the tester');

  for (const view of ['Policies', 'Roles', 'My keys']) {
    await page.getByRole('tab', { name: view }).click();
    await isSound(page, view);
  }
  await page.getByRole('tab', { name: 'Users' }).click();
  await page.locator('[data-name=night]').getByRole('button', { name: 'Delete' }).click();
  await confirmByName('night');
  await page.getByRole('heading', { name: 'No users yet' }).waitFor();
});
