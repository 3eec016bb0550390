package weights

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// soleArray is the name given to the unnamed array of an .npy file. numpy.savez uses the same name.
const soleArray = "arr_0"

// listNPY reads the header of an .npy file.
func listNPY(r io.ReaderAt, size int64) ([]Tensor, error) {
	t, err := readNPY(io.NewSectionReader(r, 0, size), section{r, 0}, size)
	t.Name = soleArray
	return []Tensor{t}, err
}

// listNPZ reads the headers of all arrays.
func listNPZ(z *zip.Reader) (all []Tensor, err error) {
	for _, f := range z.File {
		name, ok := strings.CutSuffix(f.Name, ".npy")
		if !ok {
			continue
		}
		t, err := listMember(f)
		if err != nil {
			return nil, fmt.Errorf("array %s: %w", name, err)
		}
		t.Name = name
		all = append(all, t)
	}
	return all, nil
}

func listMember(f *zip.File) (t Tensor, err error) {
	m, err := openMember(f)
	if err != nil {
		return t, err
	}
	r, err := f.Open()
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	return readNPY(r, m, int64(f.UncompressedSize64))
}

// readNPY reads the header of an .npy file from r. all is the whole file, which has size bytes.
func readNPY(r io.Reader, all source, size int64) (t Tensor, err error) {
	h, err := ndarray.ReadNPYHeader(r)
	if err != nil {
		return t, ended(err)
	}
	k := h.Element()
	if k.Size == 0 {
		return t, fmt.Errorf("unsupported dtype %.20q, expected a numeric array", h.Descr)
	}
	if _, err := checkShape(h.Shape); err != nil {
		return t, err
	}
	t.Shape, t.Type = h.Shape, k.Name
	t.data.source, t.data.offset, t.data.kind, t.data.big = all, h.Size, k, h.BigEndian
	if h.Fortran && len(t.Shape) > 1 {
		t.data.strides = columnMajor(t.Shape)
	}
	if want := h.Size + int64(t.Elements())*int64(k.Size); want != size {
		return t, fmt.Errorf("size mismatch: an array of shape %v needs %d bytes including the header, got %d", t.Shape, want, size)
	}
	return t, nil
}

// columnMajor returns the strides of an array in Fortran order.
func columnMajor(shape []int) []int {
	strides, n := make([]int, len(shape)), 1
	for i, d := range shape {
		strides[i] = n
		n *= d
	}
	return strides
}
