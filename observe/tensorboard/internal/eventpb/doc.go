// Package eventpb has the messages of TensorBoard's event files. They are generated from eventpb.proto.
package eventpb

//go:generate ../../../../scripts/generate.sh
