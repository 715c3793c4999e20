// Checks a page wide and on a phone, in both languages.

const assert = require('node:assert/strict');
const { isSound, picture } = require('./browser.js');
const { switchLanguage } = require('./newcomer.js');

const PHONE = { width: 390, height: 844 };

/** Runs in the page. Lists the links, tabs and buttons that are beside the screen or under another element. */
function outOfReach() {
  const controls = [...(document.querySelector('dialog[open]') ?? document).querySelectorAll('a:not(.skip), button, summary')];
  const shown = controls.filter((control) => control.checkVisibility() && !control.disabled);
  const beside = shown.filter((control) => {
    const { left, right } = control.getBoundingClientRect();
    return left < 0 || right > window.innerWidth;
  });
  const covered = shown.filter((control) => {
    control.scrollIntoView({ block: 'center' });
    const { x, y, width, height } = control.getClientRects()[0];
    return !control.contains(document.elementFromPoint(x + width / 2, y + height / 2));
  });
  for (const element of document.querySelectorAll('*')) element.scrollTo(0, 0);
  return [...new Set([...beside, ...covered])].map((control) => control.outerHTML);
}

/** The page must be in English. Saves four pictures if pictures are wanted. */
async function inspectEverywhere(page, name) {
  const sizes = { wide: page.viewportSize(), phone: PHONE };
  for (const [language, other] of Object.entries({ en: '中文', zh: 'English' })) {
    for (const [width, size] of Object.entries(sizes)) {
      const what = `${name}-${width}-${language}`;
      await page.setViewportSize(size);
      await page.locator('.state[role=status]').first().waitFor({ state: 'detached' });
      await isSound(page, what);
      assert.deepEqual(await page.evaluate(outOfReach), [], `${what}: out of reach`);
      await picture(page, `everyday-${what}`, { fullPage: (await page.getByRole('dialog').count()) === 0 });
    }
    await page.setViewportSize(sizes.wide);
    await switchLanguage(page, other);
  }
}

module.exports = { inspectEverywhere };
