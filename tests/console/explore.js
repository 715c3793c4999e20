// Operates every control of a page and of the dialogs that it opens, except the buttons that confirm.

const { ORIGIN } = require('./browser.js');

const CONTROLS = 'button, summary, select, input, textarea';
/** The buttons that confirm, and the choice of a region, which would hide the instances from the remaining pages. */
const SKIPPED = '.dialog-footer button, .create [type=submit], .other-regions select';

/** Runs in the page. Returns the last control that has not been tried, so that a panel's content comes before its tab. */
function nextControl({ selector, skipped, tried }) {
  const scope = [...document.querySelectorAll('dialog[open]')].at(-1) ?? document.querySelector('main');
  const textOf = (element) => element?.textContent.trim().slice(0, 60) ?? '';
  for (const control of [...scope.querySelectorAll(selector)].reverse()) {
    if (control.matches(`:disabled, [aria-expanded=true], ${skipped}`) || !control.checkVisibility()) continue;

    const heading = control.closest('dialog, fieldset, section')?.querySelector('h2, h3');
    const label = control.ariaLabel ?? (textOf(control.labels?.[0]) || textOf(control));
    const row = control.closest('[data-name]')?.dataset.name;
    // Digits are left out, so that rows which differ only by an ID or a time count once.
    const name = [textOf(heading), row, label].filter(Boolean).join(' > ').replace(/\d/g, '');
    if (!tried.includes(name)) return { control, about: { name, label, type: control.type, isInForm: Boolean(control.form) } };
  }
  return {};
}

/** Blocks every request that would change something. */
class Explorer {
  /** The blocked actions, each with the control that was operated last. */
  changes = [];
  /** The titles of the dialogs that were opened. */
  dialogs = [];
  #operated = '';
  #reads = new Set();

  /** `file` is given to every file input. */
  constructor(page, file) {
    this.page = page;
    this.file = file;
  }

  async start() {
    const { 'x-actions': actions } = await (await fetch(`${ORIGIN}/schema.json`)).json();
    await this.page.route(`${ORIGIN}/`, (route) => {
      const request = route.request();
      const action = request.headers()['x-tc-action'];
      // Without a checksum, a release only returns the files to download.
      const isPreparation = action === 'ReleaseEtcdInstance' && !request.postDataJSON().Checksum;
      if (action && actions[action]['x-changes'] && !isPreparation) {
        this.changes.push(`${action} after "${this.#operated}"`);
        return route.abort();
      }

      this.#reads.add(request);
      return route.continue();
    });
    for (const event of ['requestfinished', 'requestfailed']) this.page.on(event, (request) => this.#reads.delete(request));
  }

  stop() {
    return this.page.unroute(`${ORIGIN}/`);
  }

  /** Waits until the page has drawn two frames without a request in flight. A change may follow a read. */
  async settle() {
    const frames = () => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)));
    do await this.page.evaluate(frames);
    while (this.#reads.size > 0);
    await this.page.locator('.state[role=status]').first().waitFor({ state: 'detached' });
  }

  async explore(path) {
    const open = async () => {
      await this.page.goto(ORIGIN + path);
      this.#reads.clear();
      await this.page.locator('main h1').waitFor();
      await this.settle();
    };

    await open();
    const tried = [];
    while (await this.#operateNext(tried)) {
      if (await this.#dialogCount()) await this.#exploreDialog();
      if (new URL(this.page.url()).pathname !== path.split('?')[0]) await open();
    }
  }

  #dialogCount() {
    return this.page.locator('dialog[open]').count();
  }

  async #exploreDialog() {
    this.dialogs.push(await this.page.locator('dialog[open] h2').first().innerText());
    const tried = [];
    while ((await this.#dialogCount()) && (await this.#operateNext(tried)));

    const discard = this.page.getByTestId('discard');
    while (await this.#dialogCount()) {
      await ((await discard.count()) ? discard.click() : this.page.locator('dialog[open]').press('Escape'));
      await this.settle();
    }
  }

  /** Returns false if every control has been tried. */
  async #operateNext(tried) {
    const found = await this.page.evaluateHandle(nextControl, { selector: CONTROLS, skipped: SKIPPED, tried });
    const about = await found.evaluate((one) => one.about);
    if (!about) return false;

    tried.push(about.name);
    this.#operated = about.name;
    const control = (await found.getProperty('control')).asElement();
    await control.evaluate((one) => one.focus());
    await this.#operate(control, about);
    await this.settle();
    return true;
  }

  async #operate(control, { label, type, isInForm }) {
    const { keyboard } = this.page;
    if (type === 'file') return control.setInputFiles(this.file);

    if (['select-one', 'checkbox', 'radio'].includes(type)) {
      await keyboard.press(type === 'select-one' ? 'ArrowDown' : 'Space');
      if (isInForm) await keyboard.press('Enter');
    } else if ([undefined, 'button', 'submit'].includes(type)) {
      // The key is held, so its repeats reach the dialog that the button opens.
      for (let presses = 0; presses < 3; presses++) await keyboard.down('Enter');
      await keyboard.up('Enter');
    } else {
      await keyboard.type(/^Type (.+) to confirm$/.exec(label)?.[1] ?? '1');
      await keyboard.press('Tab');
    }
  }
}

module.exports = { Explorer };
