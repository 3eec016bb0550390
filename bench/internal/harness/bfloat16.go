package harness

import (
	"flag"

	"golang.org/x/sys/cpu"
)

// BFloat16Flag defines the flag that adds PyTorch in bfloat16 to a comparison. Without instructions for it, that is slower than float32.
func BFloat16Flag(flags *flag.FlagSet, p *bool) {
	flags.BoolVar(p, "bfloat16", cpu.X86.HasAVX512BF16 || cpu.X86.HasAMXBF16, "also run PyTorch in bfloat16 (default: if the processor has it)")
}
