// Prints the bundle of page.js, with each framework's own compiler.
import { build } from "esbuild";
import { readFileSync } from "node:fs";
import { compile } from "svelte/compiler";
import { compileScript, parse } from "vue/compiler-sfc";

const compilers = {
  vue: (text) => compileScript(parse(text).descriptor, { id: "guide", inlineTemplate: true }).content,
  svelte: (text) => compile(text, {}).js.code,
};
const plugins = Object.entries(compilers).map(([name, compiler]) => ({
  name,
  setup({ onLoad }) {
    onLoad({ filter: new RegExp(`\\.${name}$`) }, ({ path }) => ({ contents: compiler(readFileSync(path, "utf8")) }));
  },
}));
const { outputFiles } = await build({ entryPoints: ["page.js"], bundle: true, minify: true, write: false, plugins });
console.log(outputFiles[0].text);
