import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { files: ["observe/web/page/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["observe/web/page/**"], languageOptions: { globals: globals.node } },
];
