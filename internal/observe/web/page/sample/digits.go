package sample

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/color"
	"image/png"
	"math"
	"math/rand/v2"
)

type point struct{ x, y float64 }

// strokes are the pen strokes of each digit, in the unit square.
var strokes = [10][]point{
	{{.5, .12}, {.32, .25}, {.28, .5}, {.34, .78}, {.5, .88}, {.67, .76}, {.72, .48}, {.66, .22}, {.5, .12}},
	{{.42, .24}, {.55, .12}, {.53, .5}, {.5, .88}},
	{{.3, .28}, {.42, .13}, {.62, .15}, {.68, .32}, {.56, .54}, {.3, .85}, {.5, .82}, {.74, .86}},
	{{.32, .18}, {.54, .12}, {.68, .25}, {.6, .42}, {.46, .48}, {.66, .56}, {.7, .74}, {.52, .88}, {.3, .82}},
	{{.36, .12}, {.3, .36}, {.32, .52}, {.7, .5}, {.68, .14}, {.68, .5}, {.62, .9}},
	{{.7, .13}, {.4, .14}, {.35, .44}, {.56, .42}, {.7, .58}, {.66, .8}, {.48, .88}, {.3, .8}},
	{{.62, .12}, {.42, .32}, {.32, .62}, {.42, .86}, {.62, .86}, {.7, .68}, {.56, .54}, {.36, .64}},
	{{.28, .18}, {.7, .15}, {.58, .45}, {.46, .88}},
	{{.56, .46}, {.36, .32}, {.44, .13}, {.62, .14}, {.66, .3}, {.48, .48}, {.34, .68}, {.42, .87}, {.6, .87}, {.68, .7}, {.56, .46}},
	{{.66, .3}, {.52, .14}, {.36, .24}, {.38, .44}, {.56, .46}, {.67, .3}, {.64, .6}, {.58, .9}},
}

// dataURL returns a digit as a data: URL, in the size and manner of MNIST.
func dataURL(digit int, r *rand.Rand) string {
	const side = 28
	slant, size := 0.25*r.NormFloat64(), 0.8+0.1*r.Float64()
	way := make([]point, len(strokes[digit]))
	for i, p := range strokes[digit] {
		x, y := p.x-0.5+0.015*r.NormFloat64(), p.y-0.5+0.015*r.NormFloat64()
		way[i] = point{side * (0.5 + size*(x-slant*y)), side * (0.5 + size*y)}
	}
	img := image.NewGray(image.Rect(0, 0, side, side))
	for y := range side {
		for x := range side {
			d := distance(way, point{float64(x) + 0.5, float64(y) + 0.5})
			img.SetGray(x, y, color.Gray{Y: uint8(255 * max(0, min(1, 2.1-d)))})
		}
	}
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		panic(err) // a buffer takes everything
	}
	return "data:image/png;base64," + base64.StdEncoding.EncodeToString(b.Bytes())
}

// distance returns the distance from a point to a stroke.
func distance(way []point, p point) float64 {
	least := math.Inf(1)
	for i := range way[1:] {
		a, b := way[i], way[i+1]
		dx, dy := b.x-a.x, b.y-a.y
		t := max(0, min(1, ((p.x-a.x)*dx+(p.y-a.y)*dy)/(dx*dx+dy*dy)))
		least = min(least, math.Hypot(p.x-a.x-t*dx, p.y-a.y-t*dy))
	}
	return least
}
