package kernel

// native returns the variant in assembly. Every processor that Go supports as arm64 has NEON.
func native() []variant { return []variant{eightLanes("neon")} }

func assembly(function, variant string) any {
	if variant == "generic" {
		return nil
	}
	return vec256Functions[function]
}

func lacks() string { return "" }
