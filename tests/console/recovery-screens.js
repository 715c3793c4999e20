// Reads what the console says can be restored, for tests/python/test_recovery_surfaces.py. Each line of the input names
// an instance, and is answered by a line with the texts of every view that shows its newest data.

const readline = require('node:readline');
const { ORIGIN, isSound, nothingWentWrong, picture, signIn, start, stop, visit } = require('./browser.js');

const WORDS = {
  'en-US': { restore: 'Restore…', remove: 'Delete instance' },
  'zh-CN': { restore: '恢复…', remove: '删除实例' },
};

async function readViews(page, locale, { id, name, isDeleted }) {
  const views = {};
  const dialog = page.getByRole('dialog');
  const click = (word) => page.getByRole('button', { name: WORDS[locale][word], exact: true }).last().click();
  const read = async (view, place) => {
    const newest = await place.locator('[data-newest]').innerText();
    const omissions = await place.locator('[data-omission]').allInnerTexts();
    const asks = (await place.locator('.option-fields [type=checkbox]').count()) > 0;
    views[view] = { newest, omissions, asks };
    await picture(page, `surfaces-${name}-${view}-${locale}`);
  };
  if (isDeleted) {
    await page.goto(`${ORIGIN}/instances`);
    await page.locator('.deleted-instances').getByRole('row', { name: id }).getByRole('button').first().click();
  } else {
    await page.goto(`${ORIGIN}/instances/${id}`);
    await read('overview', page.locator('main'));
    await page.goto(`${ORIGIN}/instances/${id}/configuration`);
    await click('remove');
    await read('delete', dialog);
    await page.goto(`${ORIGIN}/instances/${id}/backups`);
    await read('backups', page.locator('main'));
    await click('restore');
  }
  await read('restore', dialog);
  await isSound(page, name);
  nothingWentWrong();
  await page.goto('about:blank');
  return views;
}

async function main() {
  await start();
  const pages = {};
  // The test reads English. The other language is only for pictures.
  for (const locale of process.env.CETCD_TEST_PICTURES ? ['en-US', 'zh-CN'] : ['en-US']) {
    pages[locale] = await visit({ locale });
    await signIn(pages[locale]);
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const all = Promise.all(Object.entries(pages).map(([locale, page]) => readViews(page, locale, JSON.parse(line))));
    console.log(JSON.stringify(await all.then(([views]) => ({ views })).catch((error) => ({ error: error.stack }))));
  }
}

main().finally(stop);
