package main

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"net"
	"slices"
	"time"
)

const provedMessage = "handshake"

var (
	now   = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	hosts = []string{host, "etcd.example", "b.etcd.example.", "other", "10.0.0.1", "::1"}
)

// facts are what etcd takes from a certificate.
type facts struct {
	Serial     []byte   `json:"serial"`
	CommonName string   `json:"common_name"`
	Begin      int64    `json:"begin"`
	End        int64    `json:"end"`
	DNS        []string `json:"dns"`
	Addresses  [][]byte `json:"addresses"`
	// Those of the hosts for which it is valid.
	Hosts []string `json:"hosts"`
}

type judgedCertificate struct {
	DER []byte `json:"der"`
	// Nil if the certificate is malformed.
	Facts *facts `json:"facts"`
}

type judgedChain struct {
	Now       int64               `json:"now"`
	Hosts     []string            `json:"hosts"`
	Presented []judgedCertificate `json:"presented"`
	Trusted   []judgedCertificate `json:"trusted"`
	// A signature of provedMessage by the key that the leaf was made for.
	Proof []byte `json:"proof"`
	// Whether the chain is valid for a client, whether it is valid for a server, and whether the leaf's key verifies Proof.
	Rights [3]bool `json:"rights"`
	// If set, why detcd may grant fewer rights.
	Stricter string `json:"stricter"`
}

type judgedList struct {
	DER []byte `json:"der"`
	// Nil if the list is malformed.
	Serials [][]byte `json:"serials"`
}

func judgeCertificates(all [][]byte) (judged []judgedCertificate, parsed []*x509.Certificate) {
	for _, encoded := range all {
		one := judgedCertificate{DER: append([]byte{}, encoded...)}
		if c, err := x509.ParseCertificate(encoded); err == nil {
			one.Facts = &facts{
				c.SerialNumber.Bytes(), c.Subject.CommonName, c.NotBefore.Unix(), c.NotAfter.Unix(),
				append([]string{}, c.DNSNames...), [][]byte{},
				slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return c.VerifyHostname(host) != nil }),
			}
			for _, address := range c.IPAddresses {
				one.Facts.Addresses = append(one.Facts.Addresses, address)
			}
			parsed = append(parsed, c)
		}
		judged = append(judged, one)
	}
	return judged, parsed
}

func pool(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}

func judgeChain(presented, trusted [][]byte, proof []byte) *judgedChain {
	judged := &judgedChain{Now: now.Unix(), Hosts: hosts, Proof: proof}
	var chain, roots []*x509.Certificate
	judged.Presented, chain = judgeCertificates(presented)
	judged.Trusted, roots = judgeCertificates(trusted)
	if judged.Presented[leaf].Facts == nil {
		return judged
	}
	judged.Stricter = stricter(slices.Concat(chain, roots))
	judged.Rights[2] = slices.ContainsFunc([]x509.SignatureAlgorithm{x509.PureEd25519, x509.ECDSAWithSHA256, x509.SHA256WithRSA},
		func(algorithm x509.SignatureAlgorithm) bool {
			return chain[leaf].CheckSignature(algorithm, []byte(provedMessage), proof) == nil
		})
	// crypto/tls refuses both before it looks for a chain.
	if len(chain) < len(presented) || slices.ContainsFunc(chain, hasLargeKey) {
		return judged
	}
	for index, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		_, err := chain[leaf].Verify(x509.VerifyOptions{
			Roots: pool(roots), Intermediates: pool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		judged.Rights[index] = err == nil
	}
	return judged
}

func hasLargeKey(c *x509.Certificate) bool {
	key, isRSA := c.PublicKey.(*rsa.PublicKey)
	return isRSA && key.N.BitLen() > 8192
}

// stricter names the documented reason for which detcd may refuse what Go accepts, if one applies.
func stricter(all []*x509.Certificate) string {
	for _, c := range all {
		if key, isECDSA := c.PublicKey.(*ecdsa.PublicKey); isECDSA && key.Curve == elliptic.P224() {
			return "P-224"
		}
		if hasOddPSS(c) {
			return "malformed parameters of RSA-PSS"
		}
		for _, other := range all {
			for _, network := range c.ExcludedIPRanges {
				if other != c && slices.ContainsFunc(other.IPAddresses, func(ip net.IP) bool { return contains(network, ip) }) {
					return "excluded address"
				}
			}
		}
	}
	return ""
}

func hasOddPSS(c *x509.Certificate) bool {
	hash, isPSS := map[x509.SignatureAlgorithm]crypto.Hash{
		x509.SHA256WithRSAPSS: crypto.SHA256, x509.SHA384WithRSAPSS: crypto.SHA384, x509.SHA512WithRSAPSS: crypto.SHA512,
	}[c.SignatureAlgorithm]
	if !isPSS {
		return false
	}
	usual, _ := (&spec{hash: hash, saltBytes: hash.Size()}).algorithm(&rsa.PrivateKey{})
	return !bytes.Contains(c.RawTBSCertificate, usual)
}

// contains differs from network.Contains, which treats an IPv4 address in IPv6 form as IPv4.
func contains(network *net.IPNet, ip net.IP) bool {
	for index := range min(len(ip), len(network.IP)) {
		if (ip[index]^network.IP[index])&network.Mask[index] != 0 {
			return false
		}
	}
	return len(ip) == len(network.IP)
}

// judgeList takes the serial numbers as etcd does.
func judgeList(encoded []byte) *judgedList {
	judged := &judgedList{DER: append([]byte{}, encoded...)}
	if list, err := x509.ParseRevocationList(withVersion(encoded)); err == nil {
		judged.Serials = [][]byte{}
		for _, entry := range list.RevokedCertificateEntries {
			judged.Serials = append(judged.Serials, entry.SerialNumber.Bytes())
		}
	}
	return judged
}

// withVersion turns a list of version 1, which only detcd reads, into one of version 2.
func withVersion(list []byte) []byte {
	const tag = compound | asn1.TagSequence
	var whole, signed asn1.RawValue
	if _, err := asn1.Unmarshal(list, &whole); err != nil || list[0] != tag {
		return list
	}
	rest, err := asn1.Unmarshal(whole.Bytes, &signed)
	if err != nil || whole.Bytes[0] != tag || bytes.HasPrefix(signed.Bytes, []byte{asn1.TagInteger}) {
		return list
	}
	return sequence(sequence(der(1), signed.Bytes), rest)
}
