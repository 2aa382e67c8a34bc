package main

import (
	"bytes"
	"encoding/asn1"
	"slices"
)

// node is an element of DER that mutations may have made invalid.
type node struct {
	tag byte
	// The children follow the content.
	content  []byte
	children []*node
	// If set, replaces the right tag and length.
	header func(tag byte, length int) []byte
}

const compound = 0x20

// parse also descends into strings that contain DER, such as extensions and RSA keys. It returns nil for invalid DER.
func parse(data []byte) (all []*node) {
	for len(data) > 0 {
		var value asn1.RawValue
		rest, err := asn1.Unmarshal(data, &value)
		if err != nil || value.Tag > 30 {
			return nil
		}
		n := &node{tag: data[0], content: bytes.Clone(value.Bytes)}
		skipped := 0
		if n.tag == asn1.TagBitString {
			skipped = min(1, len(n.content))
		}
		if value.IsCompound || n.tag == asn1.TagOctetString || n.tag == asn1.TagBitString {
			if n.children = parse(n.content[skipped:]); n.children != nil {
				n.content = n.content[:skipped]
			}
		}
		all, data = append(all, n), rest
	}
	return all
}

func (n *node) encode() []byte {
	body := bytes.Clone(n.content)
	for _, child := range n.children {
		body = append(body, child.encode()...)
	}
	if n.header != nil {
		return append(n.header(n.tag, len(body)), body...)
	}
	return append(header(n.tag, len(body)), body...)
}

func header(tag byte, length int) []byte {
	switch {
	case length < 0x80:
		return []byte{tag, byte(length)}
	case length < 0x100:
		return []byte{tag, 0x81, byte(length)}
	}
	return []byte{tag, 0x82, byte(length >> 8), byte(length)}
}

func (n *node) clone() *node {
	copied := &node{tag: n.tag, content: bytes.Clone(n.content), header: n.header}
	for _, child := range n.children {
		copied.children = append(copied.children, child.clone())
	}
	return copied
}

type place struct {
	parent *node
	index  int
}

func (n *node) places() (all []place) {
	for index, child := range n.children {
		all = append(append(all, place{n, index}), child.places()...)
	}
	return all
}

func noHeader(byte, int) []byte { return nil }

var wrongHeaders = []func(byte, int) []byte{
	func(tag byte, length int) []byte { return header(tag, length+1) },
	func(tag byte, length int) []byte { return header(tag, max(length-1, 0)) },
	func(tag byte, length int) []byte { return []byte{tag, 0x81, byte(length)} },
	func(tag byte, length int) []byte { return []byte{tag, 0x83, 0, byte(length >> 8), byte(length)} },
	func(tag byte, _ int) []byte { return []byte{tag, 0x80} },
	func(tag byte, length int) []byte { return append([]byte{tag | 0x1f}, header(tag&0x1f, length)...) },
	noHeader,
}

func (g *generator) tag() byte {
	return pick[byte](g, 0, 1, 2, 3, 4, 5, 6, 10, 12, 18, 19, 20, 22, 23, 24, 26, 28, 30, 0x30, 0x31,
		0x80, 0x81, 0x82, 0x86, 0x87, 0x88, 0xa0, 0xa1, 0xa2, 0xa3, 0xa4)
}

// stray returns an element to put anywhere.
func (g *generator) stray(places []place) *node {
	switch g.IntN(4) {
	case 0:
		from := pick(g, places...)
		return from.parent.children[from.index].clone()
	case 1:
		return &node{tag: pick[byte](g, 0x30, 0x31, g.tag())}
	case 2:
		return &node{tag: g.tag(), content: g.edited(nil)}
	}
	return parse(pick(g, der(true), der(false), der(0), der(1), der(-1), der(1<<31), der(1<<62), g.time(),
		element(0, asn1.TagInteger, false, []byte{0, 0x80, 0, 0, 0, 0, 0, 0, 1}), oid(clientAuth), oid(anyPolicy),
		oid("1.2.2147483647"), oid("1.2.2147483648"), g.attribute(), g.alternativeName()))[0]
}

func (g *generator) edited(content []byte) []byte {
	const letters = "\x00\x00\x01\x7f\x80\x80\xff\xff\t\n \"#%*+-./019:?@AZ[\\]_a"
	letter, at := letters[g.IntN(len(letters))], g.IntN(len(content)+1)
	if g.oneIn(2) {
		at = pick(g, 0, max(len(content)-1, 0), len(content))
	}
	if at == len(content) {
		return append(content, letter)
	}
	switch g.IntN(5) {
	case 0:
		content[at] ^= 1 << g.IntN(8)
	case 1:
		content[at] = letter
	case 2:
		return slices.Insert(content, at, letter)
	case 3:
		return slices.Delete(content, at, at+1)
	default:
		return content[:at]
	}
	return content
}

// mutate changes one element below top, whatever it means.
func (g *generator) mutate(top *node) {
	places := top.places()
	if len(places) == 0 {
		return
	}
	at := pick(g, places...)
	siblings, n := at.parent.children, at.parent.children[at.index]
	replace := func(with ...*node) { at.parent.children = slices.Replace(siblings, at.index, at.index+1, with...) }
	switch g.IntN(16) {
	case 0:
		replace()
	case 1:
		replace(n, n.clone())
	case 2:
		replace(g.stray(places), n)
	case 3:
		replace(n, g.stray(places))
	case 4:
		replace(g.stray(places))
	case 5:
		replace(n.children...)
	case 6:
		replace(&node{tag: g.tag() | compound, children: []*node{n}})
	case 7:
		other := g.IntN(len(siblings))
		siblings[at.index], siblings[other] = siblings[other], n
	case 8:
		n.tag = g.tag()
	case 9:
		n.tag ^= pick[byte](g, 1, compound, 0x40, 0x80)
	case 10:
		n.content, n.children = nil, nil
	case 11:
		n.header = pick(g, wrongHeaders...)
	case 12:
		replace(n, &node{content: g.edited(nil), header: noHeader})
	default:
		n.content = g.edited(n.content)
	}
}
