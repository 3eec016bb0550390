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
	"math"
	"path/filepath"
	"sort"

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

	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/format/escape"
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
	content, err := p.render(filepath.Ext(path))
	if err == nil {
		err = files.Replace(path, content)
	}
	if err != nil {
		return fmt.Errorf("saving %s: %w", path, err)
	}
	return nil
}

// Image rasterizes the figure.
func (p *Figure) Image() image.Image { return p.raster(96).Image() }

func (p *Figure) raster(dpi int) *vgimg.Canvas {
	c := vgimg.NewWith(vgimg.UseWH(p.width, p.height), vgimg.UseDPI(dpi))
	p.paint(draw.New(c))
	return c
}

func (p *Figure) render(ext string) ([]byte, error) {
	var file bytes.Buffer
	switch ext {
	case ".svg":
		c := vgsvg.New(p.width, p.height)
		p.paint(draw.New(svgCanvas{c}))
		_, err := c.WriteTo(&file)
		const ours = "font-family:Liberation Sans" // followed by common fonts of the same widths, for machines without it
		return bytes.ReplaceAll(file.Bytes(), []byte(ours+";"), []byte(ours+",Arial,Helvetica,sans-serif;")), err
	case ".png":
		c := vgimg.PngCanvas{Canvas: p.raster(dpi)}
		if _, err := c.WriteTo(&file); err != nil {
			return nil, err
		}
		return artifact.MarkPNG(file.Bytes()), nil
	}
	return nil, fmt.Errorf("the extension %q is not supported (want .svg or .png)", ext)
}

// svgCanvas escapes control characters, with which a file would not be XML. vgsvg escapes only the markup.
type svgCanvas struct{ *vgsvg.Canvas }

func (c svgCanvas) FillString(f font.Face, at vg.Point, line string) {
	c.Canvas.FillString(f, at, escape.Line(line))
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
