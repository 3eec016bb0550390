package draft

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// The size of photos follows from arithmetic, and not from a timing, so that every computer writes the same job.
const (
	laptopFLOPs   = 100e9   // per second, on the assumed machine
	photoSeconds  = 15 * 60 // for which a first job should train at most on that machine
	smallestPhoto = 64      // pixels, to which photos are resized if more would take too long
	sideStep      = 32
)

// fitPhotos sets the image size to the largest for which training takes at most photoSeconds.
func fitPhotos(g *dataset.Guess) error {
	if g.Photos == 0 {
		return nil
	}
	resize := trait.Of(g.Spec).Resize // the other columns of a table take no time worth mentioning
	size := *resize.Size
	for size[0] > smallestPhoto {
		flops, err := photoFLOPs(g.Photos, size[0], *resize.Color)
		if err != nil || flops <= laptopFLOPs*photoSeconds {
			return err
		}
		size[0], size[1] = size[0]-sideStep, size[1]-sideStep
	}
	return nil
}

// photoFLOPs returns the arithmetic of all epochs of the first job for some square photos.
func photoFLOPs(photos, side int, color string) (float64, error) {
	info := dataset.Info{Name: "photos", Input: []int{side, side, 3}, Target: 1, Classes: 2}
	if color == "gray" {
		info.Input[2] = 1
	}
	folder := dataset.Folder{Path: "photos", OnBroken: "fail"}
	spec := &dataset.ImageFolder{Folder: folder, Size: []int{side, side}, Color: color}
	d := subject{Name: "photos", Data: recipe.Data{Spec: spec, Samples: photos, Info: info}}
	_, j, err := Request{}.withSettings(fromScratch(d).String())
	if err != nil {
		return 0, err
	}
	network, err := j.Network()
	if err != nil {
		return 0, err
	}
	m, err := nn.Build(network, info.Input, nn.Target{Len: info.Target, Classes: info.Classes})
	if err != nil {
		return 0, fmt.Errorf("the network for photos of %d pixels: %w", side, err)
	}
	const passes = 3 // a backward pass costs two forward passes
	return passes * forwardFLOPs(m) * float64(photos) * float64(j.Epochs), nil
}
