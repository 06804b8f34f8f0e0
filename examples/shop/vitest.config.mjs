// Needed only in a checkout, where `quorate` is not in node_modules and vitest would transform it.
export default {
  root: import.meta.dirname,
  cacheDir: "../../node_modules/.vite",
  test: { server: { deps: { external: [/\/dist\//] } } },
};
