package augment

import "github.com/dlnode/dlnode/internal/compute/rng"

// Key identifies a sample in an epoch.
type Key struct {
	Seed  uint64 // of the run
	Epoch uint64 // from 0
	ID    uint64 // of the sample's record
}

// Transform holds the augmentation parameters of one image.
type Transform struct {
	Theta, Shear float64 // degrees
	Dx, Dy       float64 // offset from output to source position in pixels, right and down
	Zx, Zy       float64 // source columns and rows per output pixel
	FlipX, FlipY bool    // horizontal and vertical flip
	CropX, CropY int     // offset of the crop in pixels, right and down
	Brightness   float32 // multiplies every value; 1 leaves the values unclipped
	HoleX, HoleY int     // center of the cutout
}

// Indices of the random words in a key's stream. Each parameter has its own, so that enabling one does not change the others.
const (
	drawTheta = iota
	drawDx
	drawDy
	drawShear
	drawZx
	drawZy
	drawFlipX
	drawFlipY
	drawCropX
	drawCropY
	drawBrightness
	drawHoleX
	drawHoleY
	draws
)

// Draw samples the transform for a key.
func (a *Augmenter) Draw(k Key) Transform {
	var words [(draws + 3) / 4 * 4]uint32
	stream := rng.New(k.Seed, rng.Augment, k.Epoch, k.ID, 0)
	for i := 0; i < len(words); i += 4 {
		block := stream.Block(uint64(i / 4))
		copy(words[i:], block[:])
	}
	s := &a.spec
	if s.ZoomKeepsAspectRatio {
		words[drawZy] = words[drawZx]
	}
	if s.FlipsTogether {
		words[drawFlipY] = words[drawFlipX]
	}
	dx, dy := pixels(s.WidthShiftRange, a.w), pixels(s.HeightShiftRange, a.h)
	return Transform{
		Theta:      between(words[drawTheta], -s.RotationRange, s.RotationRange),
		Shear:      between(words[drawShear], -s.ShearRange, s.ShearRange),
		Dx:         between(words[drawDx], -dx, dx),
		Dy:         between(words[drawDy], -dy, dy),
		Zx:         between(words[drawZx], s.ZoomRange[0], s.ZoomRange[1]),
		Zy:         between(words[drawZy], s.ZoomRange[0], s.ZoomRange[1]),
		FlipX:      s.HorizontalFlip && words[drawFlipX]>>31 == 1,
		FlipY:      s.VerticalFlip && words[drawFlipY]>>31 == 1,
		CropX:      below(words[drawCropX], 2*s.RandomCrop+1) - s.RandomCrop,
		CropY:      below(words[drawCropY], 2*s.RandomCrop+1) - s.RandomCrop,
		Brightness: float32(between(words[drawBrightness], s.BrightnessRange[0], s.BrightnessRange[1])),
		HoleX:      below(words[drawHoleX], a.w),
		HoleY:      below(words[drawHoleY], a.h),
	}
}

// pixels converts a shift range from a job file to pixels.
func pixels(shift float64, side int) float64 {
	if shift < 1 {
		return float64(shift * float64(side))
	}
	return shift
}

// between maps a random word to [lo, hi].
func between(word uint32, lo, hi float64) float64 {
	return lo + float64((hi-lo)*(float64(word)*(1.0/(1<<32))))
}

// below maps a random word to 0 .. n-1.
func below(word uint32, n int) int { return int(uint64(word) * uint64(n) >> 32) }
