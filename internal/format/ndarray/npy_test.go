package ndarray

import (
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func header(version byte, dictionary string) string {
	b := binary.LittleEndian.AppendUint32([]byte{0x93, 'N', 'U', 'M', 'P', 'Y', version, 0}, uint32(len(dictionary)))
	if version == 1 {
		b = b[:10]
	}
	return string(b) + dictionary
}

func TestEveryVersionIsReadUpToTheElements(t *testing.T) {
	for dictionary, want := range map[string]NPYHeader{
		"{'descr': '<f4', 'fortran_order': False, 'shape': (3, 4), }\n": {Descr: "<f4", Type: "f4", Shape: []int{3, 4}},
		"{'shape': (0,), 'fortran_order': True, 'descr': '>i8'}":        {Descr: ">i8", Type: "i8", BigEndian: true, Fortran: true, Shape: []int{0}},
		"{'descr': '|O', 'fortran_order': False, 'shape': ()}":          {Descr: "|O", Type: "O"},
	} {
		for version := byte(1); version <= 3; version++ {
			r := strings.NewReader(header(version, dictionary) + "data")
			want.Size = r.Size() - 4
			got, err := ReadNPYHeader(r)
			if diff := cmp.Diff(want, got); diff != "" || err != nil || r.Len() != 4 {
				t.Errorf("version %d, %s: %v, %d bytes left\n%s", version, dictionary, err, r.Len(), diff)
			}
		}
	}
}

func TestATruncatedHeaderReportsItsOffset(t *testing.T) {
	whole := header(2, "{'descr': '<f4', 'fortran_order': False, 'shape': (3,)}")
	for n := range len(whole) {
		h, err := ReadNPYHeader(strings.NewReader(whole[:n]))
		if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) || h.Size != int64(n) {
			t.Errorf("%d bytes: offset %d, %v", n, h.Size, err)
		}
	}
}

func TestInvalidHeadersAreRejected(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{"PK\x03\x04\x00\x00\x00\x00", "the file starts with 50 4b"},
		{header(4, "{}"), "a version from 1 to 3"},
		{header(2, strings.Repeat(" ", maxDictionary+1)), "the header is too large: 65537 bytes"},
		{header(1, "{'descr': [('a', '<f4')], 'fortran_order': False, 'shape': (3,)}"), "expected a plain dtype"},
		{header(1, "{'descr': '<f4', 'fortran_order': False, 'shape': (99999999999999999999,)}"), "invalid shape"},
	} {
		if _, err := ReadNPYHeader(strings.NewReader(c.file)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
