package arrays

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzNPY holds the reader of arrays to: no panic, and no memory that the file
// does not back.
func FuzzNPY(f *testing.F) {
	f.Add([]byte("\x93NUMPY\x01\x00\x3e\x00{'descr': '<f4', 'fortran_order': False, 'shape': (2, 1), }   \n12345678"))
	f.Add([]byte("\x93NUMPY\x02\x00\x3e\x00\x00\x00{'descr': '|u1', 'fortran_order': False, 'shape': (2,9999999),}\n1"))
	f.Add([]byte("\x93NUMPY\x01\x00\x3e\x00{'descr': '>f2', 'fortran_order': True, 'shape': (2, 2), }    \n12345678"))
	f.Add([]byte("\x93NUMPY\x03\x00\xff\xff\xff\xff"))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		a := &Reader{Header: Header{Name: "x"}, in: bufio.NewReader(bytes.NewReader(b))}
		if a.header() != nil {
			return
		}
		for range 3 {
			if a.Next() != nil {
				return
			}
			if len(a.Sample) > len(b) {
				t.Fatalf("a record of %d bytes from a file of %d", len(a.Sample), len(b))
			}
			_ = a.Floats(make([]float32, min(a.Width(), len(a.Sample)/int(a.Type[1]-'0'))), 1)
		}
	})
}
