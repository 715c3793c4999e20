// Helpers for visits that start at a terminal.

const { execFileSync } = require('node:child_process');
const { ORIGIN, isSound, picture } = require('./browser.js');

function cetcd(...words) {
  return execFileSync(process.env.CETCD_BIN, words, {
    encoding: 'utf8',
    stdio: 'pipe',
    env: { ...process.env, CETCD_ENDPOINT: ORIGIN },
  }).trim();
}

/** Checks the page. If pictures are wanted, saves one in each language. */
async function inspect(page, name) {
  await isSound(page, name);
  if (!process.env.CETCD_TEST_PICTURES) return;
  for (const [language, other] of [
    ['en', '中文'],
    ['zh', 'English'],
  ]) {
    await picture(page, `${name}-${language}`, { fullPage: true });
    // A real click would not get past an open dialog.
    await page.locator('header button', { hasText: other }).dispatchEvent('click');
  }
}

module.exports = { cetcd, inspect };
