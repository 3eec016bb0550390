package main

import (
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/train"
)

func newVersionCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version, and the kernels for this CPU",
		Long: "Print the version of the program, the version of its numerics, and the kernels that it uses on\n" +
			"this CPU. New runs use this numerics version; runs that have started keep theirs. Kernels differ\n" +
			"in speed, not in their results.",
		RunE: func(*cobra.Command, []string) error {
			m.stdout.printf("dlnode %s, %s for %s/%s\nnumerics %d\nkernels: %s\nint8 products: %s\n",
				release(), runtime.Version(), runtime.GOOS, runtime.GOARCH, train.Numerics, runner.Kernels(), kernel.Int8Name())
			return nil
		},
	}
}

// withVersionFlag makes dlnode --version run the command c, which it returns.
func withVersionFlag(root, c *cobra.Command) *cobra.Command {
	given := root.Flags().Bool("version", false, "print the version, as 'dlnode version' does")
	root.RunE = func(*cobra.Command, []string) error {
		if *given {
			return c.RunE(c, nil)
		}
		return root.Help()
	}
	return c
}

// version is set by the linker: -ldflags "-X main.version=$(scripts/version.sh)", as make build does.
var version string

// release returns the version of the program: the one set by the linker, or else the one that the go command has recorded, as
// 'go install' at a version does.
func release() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" {
		return "(devel)"
	}
	return info.Main.Version
}
