module github.com/dlnode/dlnode/internal/compute/kernel/gen

go 1.27.0

require (
	golang.org/x/mod v0.44.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/tools v0.54.0 // indirect
)

require (
	github.com/dlnode/dlnode v0.0.0
	github.com/mmcloughlin/avo v0.6.0
	golang.org/x/arch v0.34.0
)

replace github.com/dlnode/dlnode => ../../../..
