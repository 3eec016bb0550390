// Package digits draws a synthetic stand-in for MNIST: white digits on black, each a distorted pen stroke. All arithmetic is in
// integers, so the images are bit-identical on every machine.
package digits

import (
	"encoding/binary"
	"errors"
	"image"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

const (
	side  = 28 // of an image, in pixels
	pixel = 16 // the side of a pixel, in the unit of the pen's coordinates
)

// strokes holds the path of the pen for each digit, as x and y in pixels from the center. y grows downward.
var strokes = [10][][2]int{
	{{0, -9}, {-4, -6}, {-5, 0}, {-4, 6}, {0, 9}, {4, 6}, {5, 0}, {4, -6}, {0, -9}},
	{{-2, -6}, {0, -9}, {0, 9}},
	{{-5, -6}, {-1, -9}, {4, -7}, {4, -2}, {-5, 8}, {6, 8}},
	{{-4, -8}, {2, -9}, {4, -5}, {-1, 0}, {5, 3}, {3, 8}, {-5, 8}},
	{{-3, -9}, {-6, 2}, {3, 2}, {3, -7}, {3, 9}},
	{{5, -9}, {-3, -8}, {-4, -1}, {2, -1}, {5, 4}, {1, 9}, {-5, 7}},
	{{3, -9}, {-3, -4}, {-5, 4}, {-1, 9}, {4, 6}, {4, 1}, {-4, 2}},
	{{-6, -6}, {5, -6}, {-1, 10}},
	{{0, -9}, {-4, -5}, {4, 4}, {3, 8}, {-3, 8}, {-4, 4}, {4, -5}, {0, -9}},
	{{4, -2}, {-2, 0}, {-5, -4}, {-1, -9}, {4, -7}, {4, -2}, {2, 9}},
}

// Write draws a training set and a test set with the given numbers of images, and writes them to IDX files in the directory dir.
func Write(dir string, train, test int) (*dataset.Files, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	f := &dataset.Files{
		TrainImages: filepath.Join(dir, "train-images.idx"),
		TrainLabels: filepath.Join(dir, "train-labels.idx"),
		TestImages:  filepath.Join(dir, "test-images.idx"),
		TestLabels:  filepath.Join(dir, "test-labels.idx"),
		Classes:     len(strokes),
	}
	return f, errors.Join(writeSet(f.TrainImages, f.TrainLabels, 0, train), writeSet(f.TestImages, f.TestLabels, train, test))
}

// writeSet writes n samples with IDs starting at first.
func writeSet(imagesPath, labelsPath string, first, n int) error {
	images, labels := idxHeader(n, side, side), idxHeader(n)
	for id := first; id < first+n; id++ {
		digit := id % len(strokes)
		images = append(images, draw(digit, rng.New(0, rng.Data, uint64(id), 0, 0)).Pix...)
		labels = append(labels, byte(digit))
	}
	return errors.Join(os.WriteFile(imagesPath, images, 0o666), os.WriteFile(labelsPath, labels, 0o666))
}

// idxHeader returns the header of an IDX file of unsigned bytes.
func idxHeader(dims ...int) []byte {
	header := []byte{0, 0, 8, byte(len(dims))}
	for _, d := range dims {
		header = binary.BigEndian.AppendUint32(header, uint32(d))
	}
	return header
}

// draw returns a digit with a random position, size, slant and pen, and with each corner of its stroke displaced.
func draw(digit int, random rng.Stream) *image.Gray {
	var drawn uint64
	upTo := func(limit int) int { // uniform in [-limit, limit]
		drawn++
		return int(random.Uint32(drawn)%uint32(2*limit+1)) - limit
	}
	center := image.Pt(side/2*pixel+upTo(2*pixel), side/2*pixel+upTo(2*pixel))
	width, height, slant := pixel+upTo(pixel/4), pixel+upTo(pixel/8), upTo(pixel/3)
	radius := 3*pixel/2 + upTo(pixel/2)

	img := image.NewGray(image.Rect(0, 0, side, side))
	var from image.Point
	for i, corner := range strokes[digit] {
		x, y := corner[0], corner[1]
		to := center.Add(image.Pt(x*width+y*slant+upTo(2*pixel), y*height+upTo(2*pixel)))
		if i > 0 {
			line(img, from, to, radius)
		}
		from = to
	}
	return img
}

// line draws a row of dots, at most a pixel apart along each axis.
func line(img *image.Gray, from, to image.Point, radius int) {
	d := to.Sub(from)
	steps := 1 + max(d.X, -d.X, d.Y, -d.Y)/pixel
	for i := range steps + 1 {
		dot(img, from.Add(d.Mul(i).Div(steps)), radius)
	}
}

// dot draws a white disk that fades toward its edge.
func dot(img *image.Gray, at image.Point, radius int) {
	box := image.Rect((at.X-radius)/pixel, (at.Y-radius)/pixel, (at.X+radius)/pixel+1, (at.Y+radius)/pixel+1).Intersect(img.Rect)
	fade := 2 * 255 * pixel * pixel / (radius * radius) // per square pixel of distance
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			dx, dy := x*pixel-at.X, y*pixel-at.Y
			ink := (radius*radius - dx*dx - dy*dy) * fade / (pixel * pixel)
			p := &img.Pix[img.PixOffset(x, y)]
			*p = byte(max(int(*p), min(ink, 255)))
		}
	}
}
