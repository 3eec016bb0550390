import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { files: ["internal/observe/web/page/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["internal/observe/web/page/**"], languageOptions: { globals: globals.node } },
];
