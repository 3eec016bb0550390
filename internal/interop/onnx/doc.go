// Package onnx exports models to ONNX files and imports ONNX files as trainable jobs.
//
//	checkpoint ─► Export ─► graph of operators ─► file          layers.go has a case for each kind of layer
//	file ─► Import ─► layers and weights ─► job file            import_operators.go has one for each operator
//
// # Memory layout
//
// dlnode is channels-last, and ONNX convolutions are channels-first. On export, a value is transposed at most once, when an operator
// first needs the other layout, and otherwise keeps its layout. Nothing is transposed between two convolutions.
//
//	image [N, H, W, C] ─Transpose─► Conv ─► Relu ─► MaxPool ─► Conv ─► Relu ─Transpose─► Flatten ─► Gemm
//
// On import, the importer tracks the layout of each value in the file, and permutes the weights that apply to it. Operators that only
// change a shape return a view (import_view.go), so activations are permuted only if the next operator needs another layout.
//
// # Untrusted files
//
// Declared sizes are checked against the file before memory is allocated, and a constant that thousands of nodes share is not copied
// thousands of times. An operator that does more than the corresponding layer is an error: every attribute is either interpreted or
// rejected.
package onnx
