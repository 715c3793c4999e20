// The screens of a person on call, for tests/python/test_night.py: the list and one instance, in each language. Each
// line of the input is a request, and is answered by a line. No page is reloaded to see a fault.
'use strict';

const readline = require('node:readline');
const { ORIGIN, isSound, nothingWentWrong, picture, signIn, start, stop, visit } = require('./browser.js');

const screens = [];

const requests = {
  async open({ id }) {
    for (const { page, view } of screens) {
      if (view === 'header') await page.goto(`${ORIGIN}/instances/${id}`);
      await page.getByText(id, { exact: true }).first().waitFor();
    }
  },
  /**
   * Waits until every screen shows all `words`, which are given by language: a page may first show an earlier cause of
   * the same trouble. Answers with all that each says of it, also where the wait was in vain.
   */
  read: ({ id, words }) => Promise.all(screens.map(async ({ page, view, locale }) => {
    const shown = page.locator(`[data-trouble="${id}"]`);
    const whole = words[locale].reduce((found, hasText) => found.filter({ hasText }), shown);
    return [view, locale, await whole.innerText({ timeout: 60_000 }).catch(async () => (await shown.allInnerTexts()).join('\n'))];
  })),
  async pictures({ name }) {
    for (const { page, view, locale } of screens) await picture(page, `night-${name}-${view}-${locale}`);
  },
  async check() {
    for (const { page, view, locale } of screens) await isSound(page, `${view} in ${locale}`);
    nothingWentWrong();
  },
};

async function main() {
  await start();
  for (const locale of ['en-US', 'zh-CN']) {
    for (const view of ['list', 'header']) {
      const page = await visit({ locale });
      await signIn(page, '/instances');
      screens.push({ page, view, locale });
    }
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const request = JSON.parse(line);
    const done = await requests[request.what](request).then((answer) => ({ answer }), (error) => ({ error: error.stack }));
    console.log(JSON.stringify(done));
  }
}

main().finally(stop);
