package dataset

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// images is a data set of bytes with a class id each, in memory. Read converts the bytes to
// float32(byte)/255.
type images struct {
	info   Info
	width  int    // bytes of one image
	pixels []byte // [n, width]
	labels []byte // [n], each < info.Classes
	print  func() [sha256.Size]byte
}

// loadImages reads the image file, by the given function, and the label file of one part of a data set.
// The id of a sample is the number of its record.
func loadImages(name string, read func(path string) (*IDX, error), imagePath, labelPath string, classes int, classNames []string) (*images, error) {
	pix, err := read(imagePath)
	if err != nil {
		return nil, err
	}
	lab, err := readIDXFile(labelPath)
	if err != nil {
		return nil, err
	}
	if err := checkImages(imagePath, pix); err != nil {
		return nil, err
	}
	if err := checkLabels(labelPath, lab, imagePath, pix.Len(), classes); err != nil {
		return nil, err
	}
	info := Info{Name: name, Input: pix.Dims[1:], Target: 1, Classes: classes, ClassNames: classNames}
	return newImages(info, pix.Data, lab.Data), nil
}

func newImages(info Info, pixels, labels []byte) *images {
	info.Preprocess = imageSteps(info.Input)
	d := &images{info: info, width: info.InputLen(), pixels: pixels, labels: labels}
	d.print = sync.OnceValue(d.fingerprint)
	return d
}

// predictBy sets the version of the rules by which a model that was trained on d reads picture files.
func (d *images) predictBy(version int) {
	if version = numerics.Reading(version); d.info.Preprocess != nil && version > numerics.Released {
		d.info.Preprocess.Image.Numerics = version
	}
}

func checkImages(path string, x *IDX) error {
	if len(x.Dims) < 2 {
		return fmt.Errorf("%s: offset 3: %d dimension, want at least 2: images × their size", path, len(x.Dims))
	}
	return nil
}

func checkLabels(path string, x *IDX, imagePath string, n, classes int) error {
	if len(x.Dims) != 1 {
		return fmt.Errorf("%s: offset 3: %d dimensions, want 1: one label per image", path, len(x.Dims))
	}
	if x.Len() != n {
		return fmt.Errorf("%s: offset 4: %d labels, but %s has %d images", path, x.Len(), imagePath, n)
	}
	for i, label := range x.Data {
		if int(label) >= classes {
			return fmt.Errorf("%s: record %d (offset %d): label is %d, want 0 to %d", path, i, x.offset(i), label, classes-1)
		}
	}
	return nil
}

func (d *images) Len() int   { return len(d.labels) }
func (d *images) Info() Info { return d.info }

func (d *images) ID(i int) uint64 { return uint64(i) }

func (d *images) Read(i int, x, y []float32) (uint64, error) {
	checkRead(d.info, d.width, d.Len(), i, x, y)
	kernel.Unit(x, d.pixels[i*d.width:(i+1)*d.width])
	y[0] = float32(d.labels[i])
	return uint64(i), nil
}

// readLabel is Read for the label alone.
func (d *images) readLabel(i int, y []float32) { y[0] = float32(d.labels[i]) }

func (d *images) Fingerprint() [sha256.Size]byte { return d.print() }

func (d *images) fingerprint() [sha256.Size]byte {
	f := newFingerprinter("uint8/255", d.info, d.Len())
	for i, label := range d.labels {
		f.bytes(uint64(i), d.pixels[i*d.width:(i+1)*d.width], label)
	}
	return f.sum()
}
