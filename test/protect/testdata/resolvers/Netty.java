import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.channel.socket.nio.NioDatagramChannel;
import io.netty.resolver.dns.DnsNameResolverBuilder;
import java.util.Scanner;

/** Prints the address of each name on standard input, as Netty resolves it. */
public class Netty {
    public static void main(String[] args) throws Exception {
        var loop = new NioEventLoopGroup(1);
        var resolver = new DnsNameResolverBuilder(loop.next()).channelType(NioDatagramChannel.class).build();
        for (var names = new Scanner(System.in); names.hasNext(); ) {
            var result = resolver.resolve(names.next()).await();
            System.out.println(result.isSuccess() ? result.getNow().getHostAddress() : result.cause());
        }
        System.exit(0);
    }
}
