// Package remote uses a card through a child process, the program dlnode-card. So dlnode stays static, although
// NVIDIA's driver needs a dynamic program. It also survives the driver: a context that has faulted or hangs ends with
// the child, and the driver cannot change the floating-point mode of dlnode's threads.
//
// Calls travel over sockets, and data through a window of shared memory. Each socket is a line that has one call at a
// time. The first line has the card's queue, and the others let the driver compile several kernels at once.
package remote
