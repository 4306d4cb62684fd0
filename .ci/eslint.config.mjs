// Paths are relative to the repository's root, where "make lint" runs ESLint.
import js from "@eslint/js";
import globals from "globals";

export default [
  {
    ignores: [
      "bin/",
      "docs/examples/dist/",
      // Generated from relay/script/src.
      "relay/script/{freshet,react}.js",
      // Older than this check.
      "cmd/freshet/demo/page/{draw,page,relays,stream}.js",
      "origin/resumable-stream/index.js",
    ],
  },
  js.configs.recommended,
  { languageOptions: { globals: { ...globals.browser, ...globals.node } } },
  {
    files: ["**/*.jsx"],
    languageOptions: { parserOptions: { ecmaFeatures: { jsx: true } } },
    // ESLint 9 does not count an element as a use of its component.
    rules: { "no-unused-vars": ["error", { varsIgnorePattern: "^[A-Z]" }] },
  },
];
