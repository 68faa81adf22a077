export default { envPrefix: "T_", test: { globals: true } };
