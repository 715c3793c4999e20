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

/** Switches to the language with this name, which also refreshes the page's data. */
function switchLanguage(page, name) {
  // A real click would not get past an open dialog.
  return page.locator('header button', { hasText: name }).dispatchEvent('click');
}

/** Checks the page. If pictures are wanted, saves one in each language. */
async function inspect(page, name) {
  await isSound(page, name);
  if (!process.env.CETCD_TEST_PICTURES) return;
  for (const [language, other] of [
    ['en', '中文'],
    ['zh', 'English'],
  ]) {
    await picture(page, `${name}-${language}`, { fullPage: (await page.getByRole('dialog').count()) === 0 });
    await switchLanguage(page, other);
  }
}

/** The text in the editor of a value. Its lines are elements, and only those in view exist. */
async function editedText(page) {
  const lines = page.getByRole('dialog').locator('.cm-line');
  await lines.first().waitFor();
  return (await lines.allTextContents()).join('\n');
}

module.exports = { cetcd, editedText, inspect, switchLanguage };
