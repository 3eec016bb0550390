package chart

import (
	"fmt"
	"image"
	"image/color"
	"math"

	xdraw "golang.org/x/image/draw"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// Photo is an image with a caption.
type Photo struct {
	Pixels  []float32 // [h, w, c] or [h, w] in [0, 1]; c is 1 for grey, 3 for red, green, blue
	Caption [2]string // two lines
}

// Sheet draws images of one shape, [h, w] or [h, w, c], side by side in rows.
func Sheet(title string, shape []int, photos []Photo) (*Figure, error) {
	shape, err := imageShape(shape)
	if err != nil {
		return nil, err
	}
	if len(photos) == 0 {
		return nil, fmt.Errorf("contact sheet: there are no images")
	}
	for i, p := range photos {
		if want := shape[0] * shape[1] * shape[2]; len(p.Pixels) != want {
			return nil, fmt.Errorf("contact sheet: image %d has %d values, want %d", i, len(p.Pixels), want)
		}
	}
	s := &sheet{title: title, shape: shape, photos: photos}
	s.columns = min(len(photos), max(4, int(math.Ceil(math.Sqrt(1.5*float64(len(photos)))))))
	rows := (len(photos) + s.columns - 1) / s.columns
	longest := float64(max(shape[0], shape[1]))
	s.size = vg.Point{X: vg.Length(thumb * float64(shape[1]) / longest), Y: vg.Length(thumb * float64(shape[0]) / longest)}
	width := max(2*margin+vg.Length(s.columns)*(cellWidth+gutter)-gutter, headStyle.Width(title)+2*margin)
	return &Figure{width: width, height: 36 + vg.Length(rows)*s.pitch() + margin, draw: s.draw}, nil
}

// Sizes of a sheet, in points.
const (
	thumb     = 84 // the longer side of an image
	cellWidth = 90
	gutter    = 10
	captions  = 30 // two lines and the space below them
)

type sheet struct {
	title   string
	shape   []int
	photos  []Photo
	columns int
	size    vg.Point // of an image
}

// pitch is the height of a row.
func (s *sheet) pitch() vg.Length { return s.size.Y + captions + gutter/2 }

func (s *sheet) draw(c draw.Canvas) {
	write(c, headStyle, draw.XLeft, c.Min.X+margin, c.Max.Y-1.5*margin, s.title)
	first, second := sans(8.5, false, ink), sans(8.5, false, faint)
	times := max(1, int(math.Round(thumb*dpi/72/float64(max(s.shape[0], s.shape[1])))))
	for i, p := range s.photos {
		x := c.Min.X + margin + vg.Length(i%s.columns)*(cellWidth+gutter)
		y := c.Max.Y - 36 - vg.Length(i/s.columns)*s.pitch()
		corner := vg.Point{X: x, Y: y - s.size.Y}
		c.DrawImage(vg.Rectangle{Min: corner, Max: corner.Add(s.size)}, enlarge(p.Pixels, s.shape, times))
		write(c, first, draw.XLeft, x, corner.Y-8, fit(first, p.Caption[0], cellWidth))
		write(c, second, draw.XLeft, x, corner.Y-19, fit(second, p.Caption[1], cellWidth))
	}
}

// Sizes of a grid of images, in pixels.
const (
	GridColumns = 8
	gridGap     = 2  // between images
	gridCell    = 64 // smaller images are enlarged to about this size
)

// Grid draws images of one shape in rows of GridColumns, without captions. Their values are from 0 to 1.
func Grid(shape []int, images [][]float32) (image.Image, error) {
	shape, err := imageShape(shape)
	if err != nil {
		return nil, err
	}
	times, columns := max(1, gridCell/max(shape[0], shape[1])), min(len(images), GridColumns)
	h, w := shape[0]*times+gridGap, shape[1]*times+gridGap
	grid := image.NewNRGBA(image.Rect(0, 0, columns*w+gridGap, (len(images)+columns-1)/columns*h+gridGap))
	xdraw.Draw(grid, grid.Bounds(), image.NewUniform(color.Gray{0x80}), image.Point{}, xdraw.Src)
	for i, pixels := range images {
		img := enlarge(pixels, shape, times)
		xdraw.Copy(grid, image.Pt(i%columns*w+gridGap, i/columns*h+gridGap), img, img.Bounds(), xdraw.Src, nil)
	}
	return grid, nil
}

// imageShape returns the shape of an image as [h, w, c].
func imageShape(shape []int) ([]int, error) {
	if len(shape) == 2 {
		shape = []int{shape[0], shape[1], 1}
	}
	if len(shape) != 3 || min(shape[0], shape[1]) < 1 || shape[2] != 1 && shape[2] != 3 {
		return nil, fmt.Errorf("samples of shape %v are not images (want [h w], [h w 1] or [h w 3])", shape)
	}
	return shape, nil
}

// enlarge upscales an image by an integer factor, so that its pixels keep sharp edges.
func enlarge(pixels []float32, shape []int, times int) image.Image {
	h, w, c := shape[0], shape[1], shape[2]
	out := image.NewNRGBA(image.Rect(0, 0, w*times, h*times))
	for y := range h * times {
		for x := range w * times {
			p := pixels[(y/times*w+x/times)*c:]
			out.SetNRGBA(x, y, color.NRGBA{level(p[0]), level(p[(c-1)/2]), level(p[c-1]), 0xff})
		}
	}
	return out
}

// level converts a value in [0, 1] to a byte; NaN is black.
func level(v float32) uint8 {
	if !(v > 0) {
		return 0
	}
	return uint8(math.Round(255 * float64(min(v, 1))))
}
