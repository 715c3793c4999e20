// Stands between a page and the API, to hold requests or to alter replies.

const { ORIGIN } = require('./browser.js');

const envelope = (fields) => ({ json: { Response: { ...fields, RequestId: '0' } } });

class Interceptor {
  /** By action: the fields of its reply, or a function from the server's fields to the ones that replace them. */
  replies = {};
  #held;

  async start(page) {
    const { 'x-actions': actions } = await (await fetch(`${ORIGIN}/schema.json`)).json();
    this.actions = actions;
    await page.route(`${ORIGIN}/`, (route) =>
      this.#handle(route).catch((error) => {
        // The page may have been left, or may have given up on the request.
        if (!/closed|disposed|already handled/.test(error.message)) throw error;
      }),
    );
  }

  /** Holds the next change, and resolves to its route. */
  nextChange() {
    return new Promise((resolve) => {
      this.#held = resolve;
    });
  }

  reset(replies = {}) {
    this.replies = replies;
    this.#held = undefined;
  }

  #isChange(action, request) {
    // Without a checksum, a release only returns the files to download.
    const isPreparation = request.DryRun || request.CheckOnly || (action === 'ReleaseEtcdInstance' && !request.Checksum);
    return this.actions[action]['x-changes'] && !isPreparation;
  }

  async #handle(route) {
    const action = route.request().headers()['x-tc-action'];
    if (!action) return route.fallback();

    if (this.#held && this.#isChange(action, route.request().postDataJSON())) {
      this.#held(route);
      this.#held = undefined;
      return;
    }

    const reply = this.replies[action];
    if (!reply) return route.fallback();
    if (typeof reply !== 'function') return route.fulfill(envelope(reply));

    const { Response } = await (await route.fetch()).json();
    return route.fulfill(envelope({ ...Response, ...reply(Response) }));
  }
}

module.exports = { Interceptor, envelope };
