package pixel

import "image/color"

// RGB converts a row of Y'CbCr pixels to RGB, three bytes each. Each cb and cr sample covers 1<<shared pixels.
func RGB(dst, y, cb, cr []byte, shared int) {
	dst = dst[:3*len(y)]
	done := 0
	if accelerated && shared <= 1 {
		// The assembly writes 8 pixels at a time, plus 4 extra bytes.
		if done = max(0, len(dst)-4) / 24 * 8; done > 0 {
			if shared == 0 {
				toRGB1(&dst[0], &y[0], &cb[0], &cr[0], done)
			} else {
				toRGB2(&dst[0], &y[0], &cb[0], &cr[0], done)
			}
		}
	}
	for i, luma := range y[done:] {
		i += done
		out := dst[3*i : 3*i+3 : 3*i+3]
		out[0], out[1], out[2] = color.YCbCrToRGB(luma, cb[i>>shared], cr[i>>shared])
	}
}
