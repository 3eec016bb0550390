package picture

import (
	"bytes"
	"image"

	"golang.org/x/image/tiff"
)

// decodeTIFF decodes the first page of a TIFF file.
func decodeTIFF(file []byte) (image.Image, error) {
	img, err := tiff.Decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	// The decoder inverts fax images whose photometric interpretation is BlackIsZero.
	const group3, group4, blackIsZero = 3, 4, 1
	tags := tagsOf("TIFF", file, "Compression", "PhotometricInterpretation")
	if c := tags["Compression"]; (c == group3 || c == group4) && tags["PhotometricInterpretation"] == blackIsZero {
		if fax, ok := img.(*image.Gray); ok {
			for i := range fax.Pix {
				fax.Pix[i] = ^fax.Pix[i]
			}
		}
	}
	return img, nil
}
