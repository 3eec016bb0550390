package onnxpb

import (
	"strconv"
	"strings"
)

// DataType is the element type of a tensor.
type DataType int32

// The element types that dlnode reads or writes.
const (
	Float    DataType = 1
	Uint8    DataType = 2
	Int8     DataType = 3
	Uint16   DataType = 4
	Int16    DataType = 5
	Int32    DataType = 6
	Int64    DataType = 7
	Bool     DataType = 9
	Float16  DataType = 10
	Double   DataType = 11
	Uint32   DataType = 12
	Uint64   DataType = 13
	BFloat16 DataType = 16
)

var typeNames = strings.Fields("UNDEFINED FLOAT UINT8 INT8 UINT16 INT16 INT32 INT64 STRING BOOL FLOAT16 DOUBLE UINT32 UINT64 COMPLEX64 COMPLEX128 BFLOAT16")

// String returns the name that ONNX has for the type, or the number of an unknown type.
func (t DataType) String() string {
	if t < 0 || int(t) >= len(typeNames) {
		return strconv.Itoa(int(t))
	}
	return typeNames[t]
}

// The values of AttributeProto.Type that dlnode writes.
const (
	AttributeFloat   = 1
	AttributeInt     = 2
	AttributeString  = 3
	AttributeFloats  = 6
	AttributeInts    = 7
	AttributeStrings = 8
)
