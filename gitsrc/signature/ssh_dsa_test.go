package signature_test

import "testing"

// This commit and its key are stored, because OpenSSH 10 can neither create a DSA key nor sign with one.
const (
	dsaCommit = `tree 4b825dc642cb6eb9a060e54bf8d69288fbee4904
author Test <test@example.com> 1704067200 +0000
committer Test <test@example.com> 1704067200 +0000
gpgsig -----BEGIN SSH SIGNATURE-----
 U1NIU0lHAAAAAQAAAbIAAAAHc3NoLWRzcwAAAIEA2isMhCxCkU7LWtBOhPHsBtSMxaUK2e
 FQV9Kfy3Nh11DP2+DltwcjTiaw4KjfP1HePpRqB6BzlaNfutoKlVZKubbxxK5iKAm16ECC
 ZUb2KlMcIJ1H4vPLhx262Oja3DRm9ym8tDAj0vYGwuq8TbbLAgytQ9JLhSmx/h1B8HizXc
 8AAAAVAKHF4laZnhLAgh4qZKaar0SKLCQ1AAAAgQCd8U5TO0RdgNmHBr4txR54BhK7w8jo
 2U10owR6K08W9f3u5zzZpvMHzL1h+ko4GKul0e+qN9OK1SAFfMpszrB4ENff/Cksy7H/28
 ZTT26w7NbZGBnuwZr8+p6oqK2cnWmi8Sp/I+sLbgP/ljOvEplbZuon1R9Q7Xk41LBWgRez
 RgAAAIBgWc22aPDq/5kbHxU3Ac/t62GhqWLFgOt13UfQW09JTTyM4p48phkCWIWvfcUNyw
 VbIGo1Y5cuJsOjpXK/Q13/sy+cqwZqIytOw1IsEtyD12kokNt1Yk/EM0kXSI+Q0aYdvZKo
 nZoZWD0R7wcNeSx/YNLm9TSPf2exbUojZb88EgAAAANnaXQAAAAAAAAABnNoYTUxMgAAAD
 cAAAAHc3NoLWRzcwAAACiFfWz5lywEivjOwaTAlnDG2kg5lG+qJYacT0ZoalvxnjQqBlrl
 QWxj
 -----END SSH SIGNATURE-----

Signed
`
	dsaPublicKey = "ssh-dss AAAAB3NzaC1kc3MAAACBANorDIQsQpFOy1rQToTx7AbUjMWlCtnhUFfSn8tzYddQz9vg5bcHI04msOCo3z9R3j6Uagegc5WjX7raCpVWSrm28cSuYigJtehAgmVG9ipTHCCdR+Lzy4cdutjo2tw0ZvcpvLQwI9L2BsLqvE22ywIMrUPSS4Upsf4dQfB4s13PAAAAFQChxeJWmZ4SwIIeKmSmmq9EiiwkNQAAAIEAnfFOUztEXYDZhwa+LcUeeAYSu8PI6NlNdKMEeitPFvX97uc82abzB8y9YfpKOBirpdHvqjfTitUgBXzKbM6weBDX3/wpLMux/9vGU09usOzW2RgZ7sGa/PqeqKitnJ1povEqfyPrC24D/5YzrxKZW2bqJ9UfUO15ONSwVoEXs0YAAACAYFnNtmjw6v+ZGx8VNwHP7ethoalixYDrdd1H0FtPSU08jOKePKYZAliFr33FDcsFWyBqNWOXLibDo6Vyv0Nd/7MvnKsGaiMrTsNSLBLcg9dpKJDbdWJPxDNJF0iPkNGmHb2SqJ2aGVg9Ee8HDXksf2DS5vU0j39nsW1KI2W/PBI="
)

func TestVerifier_RefusesAnSSHSignatureWithDSA(t *testing.T) {
	verdict{
		kind: "commit", raw: []byte(dsaCommit), signers: "test@example.com " + dsaPublicKey + "\n",
		want: "unsupported", stricter: "OpenSSH 9.2 still accepts DSA",
	}.judge(t, newRepo(t))
}
