package files

import (
	"bytes"
	"io"
	"math"
	"testing"
)

func TestADeclaredLengthIsReadAsItArrives(t *testing.T) {
	stream := bytes.Repeat([]byte("0123456"), 2<<20)
	for _, c := range []struct {
		declared, there int
		want            error
	}{
		{0, 0, nil},
		{5, 7, nil},
		{len(stream) - 1, len(stream), nil},
		{5, 0, io.EOF},
		{math.MaxInt, 7, io.ErrUnexpectedEOF},
		{math.MaxInt, 8 << 20, io.ErrUnexpectedEOF}, // it ends with the first buffer
	} {
		got, err := ReadDeclared(bytes.NewReader(stream[:c.there]), c.declared, []byte("old"))
		if err != c.want || err == nil && !bytes.Equal(got, stream[:c.declared]) {
			t.Errorf("%d bytes of %d: got %d (%v), want the error %v", c.there, c.declared, len(got), err, c.want)
		}
	}
}
