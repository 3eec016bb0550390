package picture

import (
	"bytes"
	"slices"

	"github.com/bep/imagemeta"
)

// orientation is the value of the EXIF Orientation tag: how an image must be rotated and flipped for display.
type orientation int

const upright orientation = 1

var metaFormats = map[string]imagemeta.ImageFormat{
	"JPEG": imagemeta.JPEG, "PNG": imagemeta.PNG, "WebP": imagemeta.WebP, "TIFF": imagemeta.TIFF,
}

// orientationOf reads the orientation of a file. An image with missing or corrupt EXIF data is upright, as in Pillow.
func orientationOf(format string, file []byte) orientation {
	// Fast path: most JPEG files from the web have no EXIF segment, which would be near the start.
	if format == "JPEG" && !bytes.Contains(file[:min(len(file), 1<<17)], []byte("Exif\x00")) {
		return upright
	}
	if v := tagsOf(format, file, "Orientation")["Orientation"]; v >= 1 && v <= 8 {
		return orientation(v)
	}
	return upright
}

// tagsOf returns the named uint16 tags of the first image in a file. Unreadable tags are omitted.
func tagsOf(format string, file []byte, names ...string) map[string]int {
	found := map[string]int{}
	kind, has := metaFormats[format]
	if !has {
		return found
	}
	// After an error, the tags that precede the corrupt one are still usable.
	_, _ = imagemeta.Decode(imagemeta.Options{
		R: bytes.NewReader(file), ImageFormat: kind, Sources: imagemeta.EXIF,
		ShouldHandleTag: func(tag imagemeta.TagInfo) bool { return tag.Namespace == "IFD0" && slices.Contains(names, tag.Tag) },
		HandleTag: func(tag imagemeta.TagInfo) error {
			if v, ok := tag.Value.(uint16); ok {
				found[tag.Tag] = int(v)
			}
			return nil
		},
	})
	return found
}

// size returns the stored size of an image that is w × h after rotation.
func (o orientation) size(w, h int) (int, int) {
	if o >= 5 {
		return h, w
	}
	return w, h
}

// orient writes src to dst [h, w, ch], rotated and flipped according to o.
func orient[T any](o orientation, dst, src []T, w, h, ch int) {
	sw, sh := o.size(w, h)
	for y := range h {
		for x := range w {
			sx, sy := x, y
			if o >= 5 {
				sx, sy = y, x
			}
			switch o { // flip horizontally, vertically, or both
			case 2, 8:
				sx = sw - 1 - sx
			case 4, 6:
				sy = sh - 1 - sy
			case 3, 7:
				sx, sy = sw-1-sx, sh-1-sy
			}
			copy(dst[(y*w+x)*ch:][:ch], src[(sy*sw+sx)*ch:])
		}
	}
}
