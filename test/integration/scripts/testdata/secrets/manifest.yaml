apiVersion: v1
kind: Secret
metadata:
    name: encryption
    namespace: default
data:
    blob: ENC[AES256_GCM,data:LMJ0eNMtkCfcx9/MSJU/zA==,iv:0/nD0vCNCIhRcIdaBWTHYzGkxdx0/7QH0K0mfaPnnJ4=,tag:C5YS2PBwqu+sRYF9EC2SUQ==,type:str]
stringData:
    token: ENC[AES256_GCM,data:dOUmybFiBzWp61N4Mg==,iv:oLCe8FIaMMarkn4drMFaal6RqTyhPDDsed7fXmZOnEQ=,tag:a+F18KTUCDBVSAz+i8lOoA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBNY3c2NjN4bDV3ZElFb2Fz
            RTFKRVJlc2V6RWhlZFRUbFZaV1ROdHhnSlZnClAwNVRhZ0dwd2VvTUJKQVZIZ3cw
            ckNoanQ1L3FVZ0JQWkEyUXBQWDY5WjAKLS0tIEdXTkl4M0ZZbitpL2hNWEpyTUwy
            WUZzRFVQbm1LdU9sREkvMVNBYnlDajQKxHKm1tc8no5ffG+MLfURziJ9kqUGodYc
            G+iS/XbBteIhn1cRDTDHL/zH5iuti34n5DBfRZPM5xog2pW4JAsMcQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T13:00:35Z"
    mac: ENC[AES256_GCM,data:Y3fsZJgSf8hLHOYGH+B6psRI8/oMNmjta0eB6rDCG+zcyOBmKVmvCmwUte+/J5b2P5d0nj6ibp5KOsLs5KXa4wafHn++Ngh4k+nnOeuX/3AQdnbx69YVl1mogoLAM4hZUfTvETKu+6uznIUN9hoR5rZY8eDBnOjHBTe6Nibh2+s=,iv:2OiYmIfbU/KNwnIeVXc8HcURngjDIGhHO4n+b3ZqLvo=,tag:OqBqzWj8eyrbUnEsmWRJcQ==,type:str]
    version: 3.13.1
