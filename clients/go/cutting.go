package cairnstore

import (
	"bufio"
	"io"
)

const (
	chunkMin = 256 << 10
	chunkMax = 4 << 20
	window   = 32
	border   = 1 << 13
)

var table = func() (table [256]uint32) {
	for index := range table {
		value := uint32(index+1) * 0x9E3779B9
		value = (value ^ value>>16) * 0x85EBCA6B
		value = (value ^ value>>13) * 0xC2B2AE35
		table[index] = value ^ value>>16
	}
	return table
}()

func firstChunk(ahead []byte, isEnd bool) (int, []byte, error) {
	if len(ahead) == 0 || (len(ahead) < chunkMax && !isEnd) {
		return 0, nil, nil
	}
	if len(ahead) > chunkMax {
		ahead = ahead[:chunkMax]
	}
	if len(ahead) < chunkMin {
		return len(ahead), ahead, nil
	}
	var hash uint32
	for _, next := range ahead[chunkMin-window : chunkMin-1] {
		hash = hash<<1 + table[next]
	}
	for index, next := range ahead[chunkMin-1:] {
		if hash = hash<<1 + table[next]; hash < border {
			return chunkMin + index, ahead[:chunkMin+index], nil
		}
	}
	return len(ahead), ahead, nil
}

// blocks cuts a content into pieces of one length.
func blocks(content io.Reader, length int) *bufio.Scanner {
	scanner := bufio.NewScanner(content)
	scanner.Buffer(make([]byte, length), length)
	scanner.Split(func(ahead []byte, isEnd bool) (int, []byte, error) {
		if len(ahead) == 0 || (len(ahead) < length && !isEnd) {
			return 0, nil, nil
		}
		return len(ahead), ahead, nil
	})
	return scanner
}

// Chunks cuts a content by the rule that all clients of Cairn follow. Each token of the scanner is a chunk.
func Chunks(content io.Reader) *bufio.Scanner {
	scanner := bufio.NewScanner(content)
	scanner.Buffer(make([]byte, 2*chunkMax), 2*chunkMax)
	scanner.Split(firstChunk)
	return scanner
}
