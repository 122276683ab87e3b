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
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSB4cWtFd24vNUZoeDBscUZS
            dFBidkduVDVQeGhBYlRDcWRncWVFY2RqT1E0CjZGR3ltY1d1SC9yYzErU0ZjRlhq
            Znc3MzloYS9ZM3A0ditTclBISlUrKzQKLS0tIFlNckkxUHdQYzUzRWRuZkxKWHhY
            bXVlS0d0Y0RLYnk4RGkvdDhOcHh0cUUKLHbxDRSmxLvpe9VVJ5qxd4raYY5uOs6v
            RWJJcSbqqg9De094Je5k/LpwHow1LW6P5YAlZ454Asn3vYh1Smzsag==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBvS3dGbHIyTHFrZjQ3Q1Ax
            b0xVZk5hTU11K1p4eTBEZnZ3dGZiakxaWUNzCkJIdmV2MjBQMWFhcXVMS04zMk0r
            RW5sY29vSnNRcDY0R1d5RE5pSVZ0WTQKLS0tIDdPaU5LMXN0TlpTNGZ4SHlwbXFS
            cVpxMGk4ZThHd0ZKK1JsNUxQSlFEVVEKa/C9koeLSWQ8wY9qJu5qkVK8NH57/IpZ
            GICZeF+D9203/eB80jsdRs5epDiG2rPB5j9Xhp79uxPt8HZLPlrEjA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ymyk4hyan0epqa0f9xx00zl03q4d3rz2449nmx9gzn3wqq0ee3tspnm4t8
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T13:00:35Z"
    mac: ENC[AES256_GCM,data:Y3fsZJgSf8hLHOYGH+B6psRI8/oMNmjta0eB6rDCG+zcyOBmKVmvCmwUte+/J5b2P5d0nj6ibp5KOsLs5KXa4wafHn++Ngh4k+nnOeuX/3AQdnbx69YVl1mogoLAM4hZUfTvETKu+6uznIUN9hoR5rZY8eDBnOjHBTe6Nibh2+s=,iv:2OiYmIfbU/KNwnIeVXc8HcURngjDIGhHO4n+b3ZqLvo=,tag:OqBqzWj8eyrbUnEsmWRJcQ==,type:str]
    version: 3.13.1
