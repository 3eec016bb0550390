package kernel

// native returns the variant in assembly. Every processor that Go supports as arm64 has NEON.
func native() []variant { return []variant{eightLanes("neon")} }

func assembly(function, variant string) any { return findAssembly(function, variant, neonFunctions) }

func lacks() string { return "" }
