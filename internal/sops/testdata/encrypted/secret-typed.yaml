apiVersion: v1
kind: Secret
metadata:
    name: s
type: ENC[AES256_GCM,data:Je4xc7Ej,iv:wC8up4Yof4vlXQnndp+4sujxKZWs5eGSuP6FehsqIsI=,tag:lGB0gJKegxCayORkNBBmQA==,type:str]
immutable: ENC[AES256_GCM,data:G0lMCg==,iv:DSTDGtX7nck2hXBBK1/juqq2Wb+x0Nio6jo8PfbX2iM=,tag:bNZkE+548/UB7p2zxHilKQ==,type:bool]
stringData:
    token: ENC[AES256_GCM,data:jPx0kUR0jQ==,iv:e+SMnMjXrmVzSsqPLpi2SoAIyL14CNC2F2GK0IPfsO0=,tag:AFZU3y+NbhA1m6OGtIkW1g==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBudVVUR3ZDazVaVU9VZXdk
            cWYrdDA0anYxQmpFOG5qUlZFd21jb29WcFRVCllBREV4TGgxSjF5VUc3bENMQy9W
            eUxuRkJxNXFBVzlIcTNJYnhNNnZraFUKLS0tICtwTU5WSkQ2RUtVblR0eXJXbjRt
            TUNNdnR6ZStGZkg2OStXdDZpK3J4amsK9e3itCziHPIIHFCxs8yGY18V8ZnNdNWP
            QUjqPdgwsQptqYWv3Sj3dQtjhEo0SddIdp3aZtokbUWENRqu7UsTkg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyA0RXQr
            RjJYSTNSNHFTcEZXRTU2ZTdRRmdxaUZ6M1ljcHp2UTBHcHFJWFJnCjhSUVRIOFYr
            N0phbENTSGNRZXRVT1B4bHI1dUh0RjJIQUtQMkxlSFB1YkkKLS0tIG96b3R3N3FO
            OFNyYUtzVGZHOWZnakc0YisvTXh3WG81S2t2QmV6ZlRqM28Kkjt+7faTpYGnAWK0
            3A0pAwMl8SbIyyAM1VXtpDlig1ltQEotm6XpsuZLCLt733QvTt4GIuhznVaP/p/0
            ANZ6SQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCmlKbStwS3FE
            NjNhc1N2N1Y1Tkp1b25La2oyUm1mV2ovQVAyb0Y2NzZBaWFzTmR4RUNjZWZaZ2Nv
            Y0lkNHZKNDAKaXV0WGo5ZVdrYngrNDRsOXZ0aUFNQUJNMFBIelE1WFg1OWVYRVNR
            dXZOV0hteDJESlNtWDl6MU9aMWNNNkhLTwpRU0k2czQwd25ObUF1dituUDR3TURV
            dmE3T2tPUGZuYWhMb1lMZGZwYVZadW1meUVKWEVGQmE1a2VNMHhqdDVsCmtUdHZH
            Z0dZTlFwRnE2ZElISHNCWnV1dnVpSTJTU21hOTVLWlRUNitxcFBsdTJwZ0RIdExV
            NHlEdWxSb0JCNlcKZFVrRTAveXZkRzNCRFV2a1Rlc2IvYjN1bi9jZTVSQWFheVZs
            WkIvZFQyYVBCRHcwd1U5aXdJR2FSK0ZUcENiRwpkYW9UMzRaandlaHBKdFpLeHhI
            djhTQ21DeGNnLzNXV2d6VzVSR1ovdWk2VVJPYXF3ZEx1eElnR2NqbnZjdWFVCjll
            YnBCbG1lQnVTUWE4Tkp5NkZ0RkxwempaYzMwTXNLYU5ZQ0pzVEtVb2NvaWM2OHRF
            V2d2eHR5cjRjWDVPRUgKcWY2Y1JHSzlpaVFBUHRBaWV2cG5PK3BOOFFFSEZkQ1FY
            ekgrd2RGRlBuTlJkc0xYRmEycG1hM3J4TFNFWW5MSgoKLS0tIGZIVWJXL3dVKzhh
            SWpobDhCeHcxUVVVZ1E3VzRJV1hwc1ZSNW52ZDlmeEEKpd+B/NOA721AzZdhye3I
            ZOURT1MLfMyodrXgNpSSXkK+DEcD98l0i2BSypPn5wGa3VSywFqPVg3yHFRxRmhn
            Yw==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    lastmodified: "2026-12-26T12:57:42Z"
    mac: ENC[AES256_GCM,data:sx7+MYjU2YKNbpWSMEz9Nkmb9PaHsvuhvsc5LxYLF15CfIjzyOsLR7J1FKlWIr7cLIMg/Kl68cDAS+2TeUG9FSF7lnXQS/pEjo1tvBx7ZUikyO/Of8drKwoSGoOA2PfdMQTCPuzsAInkOyCmFPjbu8fYWeAnDesjbjCxPpWYAoI=,iv:pdjB0OAFSAgDGGQh/GIySe9+jOXD4xPm4Yrvgho0xbk=,tag:bKpM5cp6EQPOjOQJ7gJLdw==,type:str]
    unencrypted_regex: ^(apiVersion|kind|metadata)$
    version: 3.13.1
