// Package crc has the algebra of CRC-32C, by which the checksum of a message follows from those of its parts.
//
// A uint32 stands for a polynomial modulo that of the CRC. Its top bit is the constant term. Apart from a constant that
// depends on its length, the CRC of a message of n words is the sum of each word i times Shift(n - i).
package crc

import "hash/crc32"

// Times multiplies two polynomials.
func Times(a, b uint32) (product uint32) {
	for ; a != 0; a, b = a<<1, b>>1^b&1*crc32.Castagnoli {
		product ^= a >> 31 * b
	}
	return product
}

// Shift returns the factor that appends so many words of zeros to a message.
func Shift(words int) uint32 {
	factor := uint32(1 << 31)
	for square := uint32(crc32.Castagnoli); words > 0; words, square = words/2, Times(square, square) {
		if words%2 == 1 {
			factor = Times(factor, square)
		}
	}
	return factor
}

// OfZeros returns the CRC of so many words of zeros.
func OfZeros(words int) uint32 { return ^Times(1<<32-1, Shift(words)) }

// Join returns the CRC of two messages in a row, given their own and the words of the second.
func Join(first, second uint32, secondWords int) uint32 {
	return Times(first, Shift(secondWords)) ^ second
}
