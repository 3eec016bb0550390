// Package arch holds no code, only tests: it checks the structure that ARCHITECTURE.md describes and that no compiler checks.
//
//   - Imports. Each package may import the packages that the table in rules_test.go lists, and no other. Packages of the
//     middle layer don't import each other, so each can be read, tested and replaced alone. Each outside library may be
//     imported in one place only: memberlist in one file, gRPC in one package.
//   - Pure packages. Code that decides about bits or views has no network, files, clock, goroutines or global randomness.
//     Time is an argument and effects are values, so the simulator can run this code and replay a failure.
//   - One rounding for each operation. A compiler may fuse x*y + z into one instruction that rounds once, as Go's does on
//     arm64 and with GOAMD64=v3, and the bits then differ from amd64's. All packages but those that only measure, display
//     or test are compiled for these targets, and every fused instruction must come from a line that calls math.FMA.
//   - Dependencies. testdata/modules.txt lists the modules that the program links, so a new one appears in a diff.
//   - Compile time. Only the packages that import parquet-go compile its generic types.
//   - Tasks. Only nn, job and internal/recipe name or compare losses.
//   - Initializers. That of an if or switch declares a variable, or assigns to something that the condition reads.
//   - Stages. .ci/run reports every failure, and the workflow and CONTRIBUTING.md have all its stages.
//
// Each rule is also tested on a small program that breaks it.
package arch
