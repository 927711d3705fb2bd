// The recommended rules, for scripts of the pages and for tests under Node. `.ci/style` chooses the files.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [js.configs.recommended, { languageOptions: { globals: { ...globals.browser, ...globals.node } } }];
