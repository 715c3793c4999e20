// The README's screenshot: the instance that `make up` creates.

const assert = require('node:assert/strict');
const { isSound, nothingWentWrong, picture, signIn } = require('./browser.js');
const { cetcd } = require('./newcomer.js');
const { chapter, running, until } = require('./story.js');

chapter('the overview shows a healthy instance with an archive', async ({ page }) => {
  const { InstanceId } = JSON.parse(cetcd('get', 'demo', '-o', 'json'));
  await signIn(page, `/instances/${InstanceId}`);
  await page.locator('[data-healthy=true]').waitFor();
  await page.getByText('Archive, revision').waitFor();
  await until('three members run', async () => (await running().count()) === 3);
  // The charts need a minute of samples to be worth showing.
  if (process.env.CETCD_TEST_PICTURES) await page.waitForTimeout(60_000);
  assert.equal(await page.locator('main h1').innerText(), 'demo');
  await isSound(page, 'the overview after make up');
  await picture(page, 'overview', { fullPage: true });
  nothingWentWrong();
});
