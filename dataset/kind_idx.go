package dataset

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Files reads images and labels from files in the IDX format, which MNIST uses. The files can be uncompressed or gzip-compressed.
type Files struct {
	TrainImages string `yaml:"train_images" json:"-"`  // path of the training images
	TrainLabels string `yaml:"train_labels" json:"-"`  // path of the training labels
	TestImages  string `yaml:"test_images" json:"-"`   // path of the test images; by default there is no test set
	TestLabels  string `yaml:"test_labels" json:"-"`   // path of the test labels
	Classes     int    `yaml:"classes" json:"classes"` // number of classes; labels range from 0 to classes - 1
}

// Kind returns "idx".
func (f *Files) Kind() string { return "idx" }

func (f *Files) descriptor() descriptor { return descriptor{open: f.open} }

// Validate implements [Spec].
func (f *Files) Validate() error {
	const path = "the path of an IDX file"
	err := errors.Join(field.Given("train_images", f.TrainImages, path), field.Given("train_labels", f.TrainLabels, path))
	if f.TestImages != "" || f.TestLabels != "" {
		err = errors.Join(err,
			field.Given("test_images", f.TestImages, path+", since test_labels is set"),
			field.Given("test_labels", f.TestLabels, path+", since test_images is set"))
	}
	return errors.Join(err, field.Between("classes", f.Classes, 2, 256))
}

func (f *Files) open(_ context.Context, env Env) (train, test Dataset, err error) {
	abs := Files{env.at(f.TrainImages), env.at(f.TrainLabels), env.at(f.TestImages), env.at(f.TestLabels), f.Classes}
	return abs.load("idx", arrays.ReadIDX, nil)
}

// load reads the training and test sets concurrently. It reads the image files with the given function.
func (f *Files) load(name string, read func(path string) (*IDX, error), classNames []string) (train, test Dataset, err error) {
	var g errgroup.Group
	part := func(dst *Dataset, images, labels string) {
		g.Go(func() (err error) {
			*dst, err = loadImages(Info{Name: name, Target: 1, Classes: f.Classes, ClassNames: classNames}, read, images, labels)
			return err
		})
	}
	part(&train, f.TrainImages, f.TrainLabels)
	if f.TestImages != "" {
		part(&test, f.TestImages, f.TestLabels)
	}
	if err := g.Wait(); err != nil {
		return nil, nil, err
	}
	if test != nil && !slices.Equal(train.Info().Input, test.Info().Input) {
		err = fmt.Errorf("%s: offset 8: image shape is %v, but %s has image shape %v", f.TestImages, test.Info().Input, f.TrainImages, train.Info().Input)
	}
	return train, test, err
}

// MaxIDXBytes is the maximum size of the data in an IDX file: 4 GiB, or 1 GiB on 32-bit platforms.
const MaxIDXBytes int64 = arrays.MaxIDXBytes

// IDX is a decoded IDX file, the format of MNIST and its successors:
//
//	offset 0       two zero bytes
//	offset 2       element type, 0x08 for unsigned bytes
//	offset 3       number of dimensions d
//	offset 4       d sizes, uint32 big-endian; the first counts records
//	offset 4 + 4d  the elements, last dimension fastest
//
// Dims holds the sizes and Data the elements. Source: the page of the MNIST database by LeCun, Cortes and Burges.
type IDX = arrays.IDX

// DecodeIDX reads a complete IDX file of unsigned bytes, plain or gzip-compressed. Errors give the offset in the decompressed data.
// It allocates at most about four times the actual size of the data, and rejects files that declare more than maxBytes.
func DecodeIDX(r io.Reader, maxBytes int64) (*IDX, error) {
	return arrays.DecodeIDX(r, maxBytes)
}

// byteImages is an in-memory dataset of 8-bit images with one class ID each. Read converts a byte b to float32(b)/255.
type byteImages struct {
	info   Info
	width  int    // bytes per image
	pixels []byte // [n, width]
	labels []byte // [n], each < info.Classes
	digest func() [sha256.Size]byte
}

// loadImages reads the image file, with the given function, and the label file of one split. A sample's ID is its record number.
func loadImages(info Info, read func(path string) (*IDX, error), imagePath, labelPath string) (Dataset, error) {
	pix, err := read(imagePath)
	if err != nil {
		return nil, err
	}
	lab, err := arrays.ReadIDX(labelPath)
	if err != nil {
		return nil, err
	}
	if len(pix.Dims) < 2 {
		return nil, fmt.Errorf("%s: offset 3: the file has %d dimension, want at least 2 (the number of images, then the image shape)", imagePath, len(pix.Dims))
	}
	if err := checkLabels(labelPath, lab, imagePath, pix.Dims[0], info.Classes); err != nil {
		return nil, err
	}
	info.Input = pix.Dims[1:]
	return newByteImages(info, pix.Data, lab.Data), nil
}

func newByteImages(info Info, pixels, labels []byte) *byteImages {
	info.Preprocess = imageSteps(info.Input)
	d := &byteImages{info: info, width: info.InputLen(), pixels: pixels, labels: labels}
	d.digest = sync.OnceValue(d.fingerprint)
	return d
}

// predictBy sets the numerics version by which a model trained on d reads image files at inference time.
func (d *byteImages) predictBy(version int) {
	if d.info.Preprocess != nil && !numerics.PlainImages.In(version) {
		d.info.Preprocess.Image.Numerics = numerics.Reading(version)
	}
}

func checkLabels(path string, x *IDX, imagePath string, n, classes int) error {
	if len(x.Dims) != 1 {
		return fmt.Errorf("%s: offset 3: %d dimensions, want 1: one label per image", path, len(x.Dims))
	}
	if len(x.Data) != n {
		return fmt.Errorf("%s: offset 4: %d labels, but %s has %d images", path, len(x.Data), imagePath, n)
	}
	for i, label := range x.Data {
		if int(label) >= classes {
			return fmt.Errorf("%s: record %d (offset %d): label is %d, want 0 to %d", path, i, 8+i, label, classes-1)
		}
	}
	return nil
}

func (d *byteImages) Len() int   { return len(d.labels) }
func (d *byteImages) Info() Info { return d.info }

func (d *byteImages) ID(i int) uint64 { return uint64(i) }

func (d *byteImages) Read(i int, x, y []float32) (uint64, error) {
	checkRead(d.info, d.width, d.Len(), i, x, y)
	kernel.Unit(x, d.image(i))
	y[0] = float32(d.labels[i])
	return uint64(i), nil
}

func (d *byteImages) image(i int) []byte { return d.pixels[i*d.width : (i+1)*d.width] }

// readLabel reads only the label of sample i.
func (d *byteImages) readLabel(i int, y []float32) { y[0] = float32(d.labels[i]) }

func (d *byteImages) Fingerprint() [sha256.Size]byte { return d.digest() }

func (d *byteImages) fingerprint() [sha256.Size]byte {
	f := newFingerprinter("uint8/255", d.info, d.Len())
	for i := range d.labels {
		f.record(uint64(i), d.labels[i:i+1], d.image(i))
	}
	return f.sum()
}
