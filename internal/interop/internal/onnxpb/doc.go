// Package onnxpb decodes ONNX files, either whole or one initializer at a time. Its message types are generated from onnxpb.proto.
package onnxpb

//go:generate ../../../../scripts/generate.sh
