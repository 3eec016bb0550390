// Package gpu is a device.Device on NVIDIA's cards. It needs only the driver: its compiler writes PTX, and the driver
// compiles that for the card.
//
//	graph ─ lower ─► tensors ─ fuse ─► groups ─ emit ─► kernels ─ place ─► Code ─ load ─► plan ─ record ─► work
//
// The phases are:
//
//   - Lowering (lower.go) turns every value into a strided view of a flat tensor. Most tensors are formulas, which
//     write the code for the element at a symbolic position. So any of them can become a part of the kernel that reads
//     it, be that a loop, a reduction or a product. A leading axis has the microbatches, so they share all launches.
//   - Fusion (fuse.go) decides which formulas are stored, and groups the stored tensors into kernels.
//   - Emission (emit.go, reduce.go, multiply.go) writes a kernel for each group. Shapes are constants and addresses are
//     parameters, so equal layers share their kernels.
//   - Placement (memory.go) gives each temporary tensor an offset in the arena, which all plans of a device share.
//   - Recording (work.go) makes CUDA graphs of the launches with their true dependencies, so small kernels overlap.
//
// The exact sum and the checksum are one kernel each: see sum.go and checksum.go.
//
// Threads divide a sum of floats only where package plain does. Only integers are combined by atomic operations.
package gpu
