apiVersion: v1
kind: Secret
metadata:
    name: s
type: kubernetes.io/dockerconfigjson
stringData:
    .dockerconfigjson: ENC[AES256_GCM,data:T2/d0160wDQs/f+o6g==,iv:PzS54d3LtkB3WVLZwmLWNnEPGlP1IMfUsT59uDUE7BA=,tag:VmvryozX1m6dR9PVxpFl+g==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSB0bzlPNGxqQ1VaM1lzZXdF
            R2MyT2NuRTlmMVBpVkhNSTc1dmIyc0d4bTFBCmM4YnJTSVFTRys4czVuby9scWs2
            bVk4N3plazdrWitUY3VmUmhaZlZvSEEKLS0tIHA3ZmZpNWdhMG5ybENxT3pTQWx4
            dXZ6aE9IS1ZXK250U05WMlBhVTNyVVUKQY7qvkAMwcwr445eZwV/DE4+9EunSH4R
            heLV4uzAIdgmojd2BnzGnfI8On+A6tF2+342DRNwajq0QNdUPrggpw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1lZDI1NTE5IGR1cFl0dyBPQlkx
            UDVhcmQ2MDl3NE9MZDdXL1NOOEwzSFZ3bGN5OWxmT09jT24yV2hBCm02SjlTTlVJ
            VEp0QlRwZk56S2d0RmJrV2U3eStVcHRDUCtHYllqeURxN2cKLS0tIHB2SEM2SmRx
            dEZxb2tEUFdsV2VabVc2b3BXV2hPQ2FwSU5obGZkYUdHNjgKJ8OmK0sKlUMolH6c
            y3XPcoeKyti3YOkl9RLaGFTepCP4OSohpBd9S87jA9Knp+t/vzXF558bv6qd7Xe9
            c3KA5A==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICM+hquK8Z6H6wm7LPlcrEwCkglMzSQhFQOQ6XxvW+Ot
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IHNzaC1yc2Egejh4d0ZnCkRkRW9IY1FH
            TjZHblpOL3JTU2xTaUc2ZFVEcTFrUmNNd29MbStXMnZTK3gvQkRTNXkxQVpnYTlN
            MWlDVXJ5UFIKd0NISkdXNUxOLzNkT2l4WnVjVzEyQnNNR2VadFZrUWhSTk9YdDVt
            NDRPcjVIYXRuakhEc1NwQm8zcDFIWFNodQpNV2EwZU1QcFZIb2hadGg0QTI0aHRs
            ODNGblEzSFNYT0Fta1VHSWxwQXVEdzI1M204YUhBZE8vWi9kVjlDYmZuCmsxT0Ja
            U21nS0lHNjFzZnVYRUxxczhFZm00VTN2Y3M4MytYZy9Hd1lkUVN3b2hXSjV3aGpV
            dzJtM3pTWE5udm4KK2VzelRmUmwwVkR3VWVUZWFGc3FMNmZlNjhjQVVEc3ppRDlD
            YlU5VEs3bmpWbk5Wak1oMTNBQXpqbEJEMy90UQptWHdNSXdFcVRaQUdSUG1sWEVS
            MEIrOXJFUCtmT3hkeWtuZFBlSXN6K3JNQ0xPVUZyd1pBMkZXUlFjZENlNTJYCnpo
            cVdQa04wZ0dlZm1yQmd4NE5uUytESG5iOWZOVXpzTEpWTFUrTXVyajROckx1RXht
            OU9BdUs1d2hFRkQ5Qy8KM2d6RTlSNGhoMElDRzlidEc2eE80aFRHR2lJbkNCTnBN
            bWRZSzh3VTRONGJkaGh1MytiQitad2hKZjRhbWh6awoKLS0tIDVNT0VoWEJDd2wr
            U1ViOTlsYzcyaGFjT09XeWJnZXdJU2Rjb3o0SmRGdlEKhYOV2FTwEtFNxfeJbByn
            XJDAUXV60//4LJcd3vMVYxClsVctSdjNWFTfCXLzgKiuO4SmyzlHYRachrafpNT7
            Ig==
            -----END AGE ENCRYPTED FILE-----
          recipient: ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABgQCPeKxhuD9XdHi/X/mhOmIWmmhNxny+arZ7GgA7VVuoZ01ftWtbux9E2Z1xZnHVygPEY99JSimw/GSAbwXp3GB8yJ9oqOM1s4tw8NVPssyWTyzYOWurIzpF8E/GB6b4d5XrB/jwdN7eaCFwFIclwou438Pt8amAr8s9/RyvhqN/YNka2PA3GFccQ6hsk42ZyNsHghAbghZIfB8mydQr5AObBC/kY1QPPpZpJNixQj/nKv/10sMS90Ium8WpZdqT0wKBrb3Xxhcyum6e4lIR70LrP01dUo0sgz1Hu+qPj8F6q/sGjkvVAdzLoVUPgMlKOVMaDDUGxRcCM/8dnfR4ciWKsy7GjAqAk1oMVmXFZnN3a5PpXpuRRNCszNaAnk2GwKft8CuUw8q/PMGJfeAZZAmTQ3xBtR6ieyQDeHc3wLfPm6o4HxR1RdCajwvujDw4ibxthyrUp7SFyghtHiswZiXXgmDT3Y4FZo31aON/Wqn+APB7RBS/RJTcD0rn3NVml38=
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T12:57:41Z"
    mac: ENC[AES256_GCM,data:7yx7XjJOhV2pFuXH+mToEAsWJeI7M1ca6/2y+WPjBB2Mu6JLokjAd5D6TmBu2OMOgyl0rIGoOaYlGXAaEXJb7CnPai2oTP5rVP3qxn03K/iGWAU5YDnHf+dKSHyRb6ah6WVuVzW3XCxaNjNfslL78ESRMih5DnGcK97Qk1X2Aa0=,iv:sDOERGtOnrLVHCFmScqNEyNBA2doAr3yyOG7sE46dfU=,tag:QL/Sd/hQ7U2lCeT1ekhYtg==,type:str]
    version: 3.13.1
