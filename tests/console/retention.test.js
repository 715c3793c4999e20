// The warning for a lower "Snapshots to keep". The instance's only policy has three snapshots and keeps five.

const { nothingWentWrong, signIn } = require('./browser.js');
const { inspect } = require('./newcomer.js');
const { chapter, dialog } = require('./story.js');
const { text } = require('./texts.js');

chapter('the editor of a policy counts the snapshots that it would delete', async ({ page }) => {
  const keep = (count) => dialog().getByLabel('Snapshots to keep').fill(String(count));
  const warning = (count) => dialog().getByText(text('retention.deletes', { count }));
  const apply = dialog().getByRole('button', { name: 'Apply' });
  await signIn(page, `/instances/${process.env.CETCD_TEST_INSTANCE}/backups`);
  await page.locator('[data-policy=weekly]').getByRole('button', { name: 'Edit' }).click();

  await keep(2);
  await warning(1).waitFor();

  // The button is enabled once the count has arrived.
  await keep(3);
  await apply.click({ trial: true });
  await dialog().getByRole('alert').waitFor({ state: 'detached' });

  await keep(1);
  await warning(2).waitFor();
  await inspect(page, 'retention');
  await apply.click();
  await dialog().waitFor({ state: 'detached' });
  nothingWentWrong();
});
