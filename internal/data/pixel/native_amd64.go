package pixel

import "golang.org/x/sys/cpu"

var hasAssembly = cpu.X86.HasAVX2
