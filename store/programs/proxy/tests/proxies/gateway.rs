//! The TCP gateway.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use crate::world::start;

/// Answers each connection with `name`.
fn serve(socket: TcpSocket, name: u8) {
    let listener = socket.listen(8).unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            client.write_u8(name).await.unwrap();
        }
    });
}

#[tokio::test]
async fn endpoints_take_turns_and_failed_ones_wait_for_the_retry_delay() {
    for (delay, expected) in [("1h", "aaaa"), ("0s", "aabb")] {
        // A bound socket refuses connections until it listens.
        let [a, b] = [(); 2].map(|()| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
            socket
        });
        let endpoints = format!("{},https://{}", a.local_addr().unwrap(), b.local_addr().unwrap());
        let gateway =
            start("gateway", &endpoints, &format!("--retry-delay={delay}")).await.unwrap();
        let answers = async || {
            let mut names = Vec::new();
            for _ in 0..4 {
                let mut stream = TcpStream::connect(&gateway.address).await.unwrap();
                stream.read_to_end(&mut names).await.unwrap();
            }
            names.sort_unstable();
            String::from_utf8(names).unwrap()
        };
        assert_eq!(answers().await, "");
        serve(a, b'a');
        assert_eq!(answers().await, "aaaa");
        serve(b, b'b');
        assert_eq!(answers().await, expected);
    }
}
