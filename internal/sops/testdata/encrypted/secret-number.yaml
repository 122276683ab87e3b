apiVersion: v1
kind: Secret
metadata:
    name: s
stringData:
    pin: ENC[AES256_GCM,data:7E0bZw==,iv:d4GE8pG9RSx0BxqrkcF5Qtx1XitUAtYHkE59WHyGVVQ=,tag:qgzUHeFQNa8CTrRB1SPEGg==,type:int]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA3SXd5RXQvQ2FWK0x4bCt0
            b1B0OTF2TU9CenBwZ0hON0p2UlhmcTMxd0JrCjhnTkNVSUZYdHdQRGE5dWYxcDhl
            Vkx0QWdEOEwwYTBBekt1L0t1eDZYaUEKLS0tIHdaR2QvVTNvTitaeXNZN3pobW5Y
            a2tqT3JyT003c0s5a2ZkNFNKL2dWS0UKC1ip+UQMjp5rXZ4EGllBWgX2mhpxqO3+
            u8jeVAZ0o8UvYIOz4edEitzdN4ALdcgnKU7E92FFYUZ3OXFbd8h/Dg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyBJYTEw
            c2dhcHN2WGNSTWlqT1R5c2JWVit1enJJZmNoWVd4VFZ0bUNGM0RZClJiSmVPLyt3
            cGlMSFpNc1IraG5vTGhUd2FhaGtXNEswRXA3Z3V0dG1wK0EKLS0tIGIyVmpncmNE
            Ry9JcmNIWUZHWDZ3OS9QaVlraFE4bFlQc2lBLzYyQ1ZnTW8Kl++UOm0FHD020oHQ
            0aPomYhLT3TDXGAPWAmf8ULnFwn4otcGlLDizjPbHVne+dGYyS4CRUFlRlpokrER
            T730+w==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmlneDhnd0g2
            NlNiRzAxMGxRQmFGUGUrSFdYL0ExeDBPWW9sNVFPdDRhaHhyTVNxSW5NRG0vcXp0
            eDRVcUpZZ3UKZU1rS2M2U1ppVkViVFVSbGpXMHFJRnl3SUVQRVc2dGpLNXRCMW1C
            MUNRR1BBeDllaUVjcytTUkdQVkM5Q0o0Qwo1bTN0bWszNlhkeW9tZGxFQi8xaGhl
            MG9FdjBFQng4eE1PQUtYdWV2TE5hbDRFeFphV2d5Yk5udjRwUkhmaEhyCmVCd0FR
            UUV0cXM0dURnSkNKOFJCdlhmOUZCWXJEQ1V0N0doN1ZHVEVocEF2YkFYckdLS004
            UldZYlU5Z2pUVmEKOXFQcXVYQkdBMS9GVDRUdE9oMFZySHhPUlpFT1FQR2hTT1B6
            WDdScW9BWlRVd1R3U0VERWUya2JzeDYxbmdJcgpDazZabUJtQkJQOWhOZGZKOExj
            eWlUSmlNNkRLYUZvUWFZZi84d3RSbVR0ZjFSRDdQU0VyQXc2ckZqSW1nQ2JTCkJ6
            UHZLSXN6VHBONmJEZWJ5bUNkYi9UTmZSL0xvUUt5Q21oNmJreURyMXBjVzRnak9i
            VGd2a2xubjJUZ05wTDgKYkJNdnRhR21QVlNtUytPY2hPZExrRlFpR0dCV2NJdG5D
            WkVBaEVaeUpBMXFoKzhsZXdRZ1FrSWNFQVZ0WVRmWgoKLS0tIGlxc1lzbDFqVnhx
            amNVWXFXS2pnNmEvcWhaeUhMY1FBUTNTRlZUTW9XL0kKNwfFgzhjWP7y+S3EYwL/
            8Mv0xznFTHJ6lR9EeDEFYyygQcVL59gc+SZ1D4NNuTfnrsAN6egb8s2Znb8tadH1
            3A==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:40Z"
    mac: ENC[AES256_GCM,data:cY3O0sHYJUnwOOEEQBYUCS03V10A+wlklCBYvgEtMo/VwqX7caVBkSoum4W2AYB6nj+bXcmLardYfnjRZIUVjit+P3Sv+r7nks7M1GC5bGOlYK05unQSMFlk5bYaQr3dFYzkR2fw4hIRkJjVboyfmPSM0QQRK9W/cepnmhtOkXE=,iv:DLem5/ip1belvC2vRZqofvJQeJyQZ/z9AP0JbydZsdc=,tag:h4j24m8Gn159pUPHPtiHkg==,type:str]
    version: 3.13.1
