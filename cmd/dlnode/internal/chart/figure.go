// Package chart draws learning curves, confusion matrices, hyperparameter searches, and contact sheets of captioned images.
//
//	observe.Run ─► Curves ─┐
//	counts ─► Confusion ───┼─► Figure ─► Save: .svg, .png
//	images ─► Sheet ───────┘
//
// The output is deterministic.
package chart

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"io"
	"math"
	"path/filepath"
	"sort"
	"strings"

	"codeberg.org/go-fonts/liberation/liberationsansbold"
	"codeberg.org/go-fonts/liberation/liberationsansregular"
	xfont "golang.org/x/image/font"
	"golang.org/x/image/font/opentype"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
	"gonum.org/v1/plot/vg/vgsvg"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Figure is a figure of a fixed size.
type Figure struct {
	width, height vg.Length
	draw          func(draw.Canvas)
}

// dpi is the resolution of PNG files, in pixels per inch.
const dpi = 144

// Formats are the file name extensions that Save supports.
var Formats = []string{".svg", ".png"}

// Save writes the figure to a file, in the format of the file name extension. If it fails, an existing
// file is unchanged.
func (p *Figure) Save(path string) error {
	w, err := p.render(filepath.Ext(path))
	var file bytes.Buffer
	if err == nil {
		_, err = w.WriteTo(&file)
	}
	if err == nil {
		err = files.Replace(path, file.Bytes())
	}
	if err != nil {
		return fmt.Errorf("saving %s: %w", path, err)
	}
	return nil
}

// Image rasterizes the figure.
func (p *Figure) Image() image.Image {
	c := vgimg.NewWith(vgimg.UseWH(p.width, p.height), vgimg.UseDPI(96))
	p.paint(draw.New(c))
	return c.Image()
}

func (p *Figure) render(ext string) (io.WriterTo, error) {
	switch ext {
	case ".svg":
		c := vgsvg.New(p.width, p.height)
		p.paint(draw.New(c))
		return substitutes(c)
	case ".png":
		c := vgimg.NewWith(vgimg.UseWH(p.width, p.height), vgimg.UseDPI(dpi))
		p.paint(draw.New(c))
		return vgimg.PngCanvas{Canvas: c}, nil
	}
	return nil, fmt.Errorf("the extension %q is not supported (want .svg or .png)", ext)
}

// substitutes adds common fonts of the same widths to the SVG file, for machines without Liberation Sans.
func substitutes(c *vgsvg.Canvas) (io.WriterTo, error) {
	var b bytes.Buffer
	if _, err := c.WriteTo(&b); err != nil {
		return nil, err
	}
	const ours = "font-family:Liberation Sans;"
	return strings.NewReader(strings.ReplaceAll(b.String(), ours, "font-family:Liberation Sans,Arial,Helvetica,sans-serif;")), nil
}

func (p *Figure) paint(c draw.Canvas) {
	rectangle(c, c.Rectangle, color.White)
	p.draw(c)
}

// Colours: greys for text and frames, and for the data the palette of Okabe and Ito, which color-blind
// people can distinguish.
var (
	ink   = color.Gray{0x22}
	faint = color.Gray{0x77}
	lines = color.Gray{0xe4}
	paper = color.NRGBA{0xff, 0xff, 0xff, 0xc8} // behind text on lines

	red   = color.NRGBA{0xd5, 0x2b, 0x1e, 0xff}
	green = color.NRGBA{0x00, 0x9e, 0x73, 0xff}

	palette = []color.NRGBA{
		{0x00, 0x72, 0xb2, 0xff}, {0xd5, 0x5e, 0x00, 0xff}, {0x00, 0x9e, 0x73, 0xff}, {0xcc, 0x79, 0xa7, 0xff},
		{0xe6, 0x9f, 0x00, 0xff}, {0x56, 0xb4, 0xe9, 0xff}, {0x66, 0x66, 0x66, 0xff}, {0x8c, 0x51, 0x0a, 0xff},
	}
)

func hue(i int) color.NRGBA { return palette[i%len(palette)] }

// typesetter has the two fonts of the figures.
var typesetter = text.Plain{Fonts: font.NewCache(font.Collection{face(xfont.WeightNormal, liberationsansregular.TTF), face(xfont.WeightBold, liberationsansbold.TTF)})}

func face(weight xfont.Weight, ttf []byte) font.Face {
	parsed, err := opentype.Parse(ttf)
	if err != nil {
		panic("chart: an embedded font is invalid: " + err.Error())
	}
	return font.Face{Font: font.Font{Typeface: "Liberation", Variant: "Sans", Weight: weight}, Face: parsed}
}

// sans returns a text style in Liberation Sans, which has the widths of Arial.
func sans(size vg.Length, bold bool, c color.Color) text.Style {
	f := font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}
	if bold {
		f.Weight = xfont.WeightBold
	}
	return text.Style{Color: c, Font: f, Handler: typesetter}
}

// write writes a line of text. (x, y) is its left end, centre or right end, at half its height.
func write(c draw.Canvas, s text.Style, align text.XAlignment, x, y vg.Length, line string) {
	s.XAlign, s.YAlign = align, draw.YCenter
	c.FillText(s, vg.Point{X: x, Y: y}, line)
}

// fit shortens a line to a width by eliding its middle.
func fit(s text.Style, line string, width vg.Length) string {
	if s.Width(line) <= width {
		return line
	}
	runes := []rune(line)
	with := func(kept int) string { return string(runes[:(kept+1)/2]) + "…" + string(runes[len(runes)-kept/2:]) }
	tooMany := sort.Search(len(runes), func(kept int) bool { return s.Width(with(kept)) > width })
	return with(max(0, tooMany-1))
}

func rectangle(c draw.Canvas, r vg.Rectangle, fill color.Color) {
	c.SetColor(fill)
	c.Fill(r.Path())
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
