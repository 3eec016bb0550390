package pixel

// Every processor that Go supports as arm64 has NEON.
const hasAssembly = true
